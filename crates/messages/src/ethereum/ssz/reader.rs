//! Reads a JSON value with its table, and returns its hash tree root.

use super::kind::{Field, Kind, Limit, Size, Sizes};
use super::leaf;
use super::member::Name;
use super::tree::{Chunk, Tree, Width, hash, number};
use serde::de::{
    DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor,
};
use std::cell::{Cell, RefCell};
use std::fmt;

const FIELDS_MAX: usize = 32;

/// Names of fields from the outermost container to a value.
pub(in crate::ethereum) type Path = &'static [&'static str];

/// Collects what the caller needs besides the root.
pub(in crate::ethereum) struct Reader<const WANTED: usize> {
    sizes: Sizes,
    /// The paths of the values that the caller needs.
    wanted: [Path; WANTED],
    found: Cell<[Option<Chunk>; WANTED]>,
    /// After an error: the fields that lead to it, innermost first.
    trail: RefCell<Vec<&'static str>>,
}

impl<const WANTED: usize> Reader<WANTED> {
    /// `wanted` has the paths of values whose leaves or roots the caller needs. The empty path is the whole message.
    pub(in crate::ethereum) fn new(sizes: Sizes, wanted: [Path; WANTED]) -> Self {
        Self { sizes, wanted, found: Cell::new([None; WANTED]), trail: RefCell::default() }
    }

    pub(in crate::ethereum) fn value(&self, kind: &'static Kind) -> Value<'_, WANTED> {
        Value { reader: self, kind, depth: 0, on_path: [true; WANTED] }
    }

    /// The leaves of the wanted values. Call this after a successful read.
    pub(in crate::ethereum) fn found(&self) -> [Option<Chunk>; WANTED] {
        self.found.get()
    }

    /// The fields that lead to the error; empty if the value itself is wrong.
    pub(in crate::ethereum) fn place_of_error(&self) -> Vec<&'static str> {
        self.trail.borrow().iter().rev().copied().collect()
    }
}

/// A value that will be read. The result is its root. For a value of up to 32 bytes, this is also its only leaf.
#[derive(Clone, Copy)]
pub(in crate::ethereum) struct Value<'r, const WANTED: usize> {
    reader: &'r Reader<WANTED>,
    kind: &'static Kind,
    /// Number of containers around it.
    depth: usize,
    /// For each wanted path, whether it begins with the fields so far.
    on_path: [bool; WANTED],
}

impl<const WANTED: usize> Value<'_, WANTED> {
    fn field(self, (name, kind): &'static Field) -> Self {
        let mut on_path = self.on_path;
        for (on_path, path) in on_path.iter_mut().zip(self.reader.wanted) {
            *on_path &= path.get(self.depth) == Some(name);
        }
        Self { kind, depth: self.depth + 1, on_path, ..self }
    }

    fn element(self, kind: &'static Kind) -> Self {
        Self { kind, on_path: [false; WANTED], ..self }
    }

    /// Stores the leaf if the caller needs this value.
    fn leaf(self, leaf: Chunk) -> Chunk {
        let mut found = self.reader.found.get();
        for ((found, path), on_path) in found.iter_mut().zip(self.reader.wanted).zip(self.on_path) {
            if on_path && path.len() == self.depth {
                *found = Some(leaf);
            }
        }
        self.reader.found.set(found);
        leaf
    }

    fn text(self, kind: &Kind, text: &str) -> Option<Chunk> {
        let sizes = self.reader.sizes;
        match *kind {
            Kind::Boolean => text.parse::<bool>().ok().map(|value| number(value.into())),
            Kind::Uint64 => leaf::uint64(text).map(number),
            Kind::Uint256 => leaf::uint256(text),
            Kind::Bytes(length) => {
                let digits = leaf::digits(text).filter(|digits| digits.len() == 2 * length)?;
                byte_tree(digits, Width::Leaves(length.div_ceil(32)))
            }
            Kind::ByteList(limit) => {
                let digits = leaf::digits(text)?;
                let length = digits.len() / 2;
                limit.of(sizes).is_none_or(|limit| length <= limit).then_some(())?;
                Some(hash(&byte_tree(digits, limit.width(sizes, 32))?, &number(length as u64)))
            }
            Kind::Bitvector(size) => bitvector(text, size, sizes),
            Kind::Bitlist(limit) => bitlist(text, limit, sizes),
            Kind::Beside(kind) => self.text(kind, text),
            Kind::Vector(..) | Kind::List(..) | Kind::Container(_) | Kind::ProgressiveContainer(_) => None,
        }
    }

    /// Reads elements that share leaves: numbers of an index list, or single bytes.
    fn packed<'de, A: SeqAccess<'de>>(
        self,
        mut elements: A,
        bytes: usize,
        limit: Limit,
    ) -> Result<Chunk, A::Error> {
        let max_len = limit.of(self.reader.sizes);
        let mut tree = Tree::new(limit.width(self.reader.sizes, 32 / bytes));
        let (mut count, mut leaf, mut filled) = (0, [0; 32], 0);
        while let Some(value) = elements.next_element_seed(self.element(&Kind::Uint64))? {
            count += 1;
            // A byte has the form of a number, which may be too large for a byte.
            if value[bytes..].iter().any(|byte| *byte != 0) || max_len.is_some_and(|limit| count > limit) {
                return Err(A::Error::invalid_length(count, &self));
            }
            leaf[filled..filled + bytes].copy_from_slice(&value[..bytes]);
            filled += bytes;
            if filled == leaf.len() {
                tree.push(leaf);
                (leaf, filled) = ([0; 32], 0);
            }
        }
        if filled > 0 {
            tree.push(leaf);
        }
        Ok(hash(&tree.root(), &number(count as u64)))
    }

    fn list<'de, A: SeqAccess<'de>>(
        self,
        mut elements: A,
        element: &'static Kind,
        limit: Limit,
    ) -> Result<Chunk, A::Error> {
        if matches!(element, Kind::Uint64) {
            return self.packed(elements, size_of::<u64>(), limit);
        }
        let max_len = limit.of(self.reader.sizes);
        let mut tree = Tree::new(limit.width(self.reader.sizes, 1));
        let mut count = 0;
        while let Some(root) = elements.next_element_seed(self.element(element))? {
            count += 1;
            if max_len.is_some_and(|limit| count > limit) {
                return Err(A::Error::invalid_length(count, &self));
            }
            tree.push(root);
        }
        Ok(hash(&tree.root(), &number(count as u64)))
    }

    fn vector<'de, A: SeqAccess<'de>>(
        self,
        mut elements: A,
        element: &'static Kind,
        length: usize,
    ) -> Result<Chunk, A::Error> {
        let mut tree = Tree::new(Width::Leaves(length));
        for count in 0..length {
            let root = elements.next_element_seed(self.element(element))?;
            tree.push(root.ok_or_else(|| A::Error::invalid_length(count, &self))?);
        }
        match elements.next_element::<IgnoredAny>()? {
            None => Ok(tree.root()),
            Some(_) => Err(A::Error::invalid_length(length + 1, &self)),
        }
    }

    /// Reads the fields in any order. Fields that are not in the table are ignored.
    fn container<'de, A: MapAccess<'de>>(
        self,
        mut map: A,
        fields: &'static [Field],
        width: Width,
    ) -> Result<Chunk, A::Error> {
        let mut roots = [None; FIELDS_MAX];
        let index_of = |name: &str| fields.iter().position(|(known, _)| *known == name);
        while let Some(index) = map.next_key_seed(Name(index_of))? {
            let Some(index) = index else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let field = &fields[index];
            let root = map.next_value_seed(self.field(field));
            let root = root.inspect_err(|_| self.reader.trail.borrow_mut().push(field.0))?;
            if roots[index].replace(root).is_some() {
                return Err(A::Error::duplicate_field(field.0));
            }
        }
        let mut tree = Tree::new(width);
        for ((name, kind), root) in fields.iter().zip(roots) {
            let root = root.ok_or_else(|| A::Error::missing_field(name))?;
            if !matches!(kind, Kind::Beside(_)) {
                tree.push(root);
            }
        }
        Ok(tree.root())
    }
}

fn byte_tree(digits: &str, width: Width) -> Option<Chunk> {
    let mut tree = Tree::new(width);
    for digits in digits.as_bytes().chunks(64) {
        let mut leaf = [0; 32];
        hex::decode_to_slice(digits, &mut leaf[..digits.len() / 2]).ok()?;
        tree.push(leaf);
    }
    Some(tree.root())
}

fn bitvector(text: &str, size: Size, sizes: Sizes) -> Option<Chunk> {
    let bits = size.of(sizes);
    let digits = leaf::digits(text).filter(|digits| digits.len() == 2 * bits.div_ceil(8))?;
    let bytes = hex::decode(digits).ok()?;
    let unused = bytes.last().filter(|_| !bits.is_multiple_of(8)).map_or(0, |last| last >> (bits % 8));
    let mut tree = Tree::new(Width::Leaves(bits.div_ceil(256)));
    tree.push_bytes(&bytes);
    (unused == 0).then(|| tree.root())
}

/// The highest bit that is set marks the end. It is not part of the list.
fn bitlist(text: &str, limit: Limit, sizes: Sizes) -> Option<Chunk> {
    let digits = leaf::digits(text)?;
    let max_len = limit.of(sizes);
    max_len.is_none_or(|limit| digits.len() / 2 <= limit / 8 + 1).then_some(())?;
    let mut bytes = hex::decode(digits).ok()?;
    let last = bytes.pop()?;
    let end = last.checked_ilog2()?;
    let bits = 8 * bytes.len() + end as usize;
    max_len.is_none_or(|limit| bits <= limit).then_some(())?;
    if end > 0 {
        bytes.push(last ^ 1 << end);
    }
    let mut tree = Tree::new(limit.width(sizes, 256));
    tree.push_bytes(&bytes);
    Some(hash(&tree.root(), &number(bits as u64)))
}

impl<'de, const WANTED: usize> DeserializeSeed<'de> for Value<'_, WANTED> {
    type Value = Chunk;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Chunk, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, const WANTED: usize> Visitor<'de> for Value<'_, WANTED> {
    type Value = Chunk;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sizes = self.reader.sizes;
        let at_most = |limit: Limit| limit.of(sizes).map_or(String::new(), |limit| format!("up to {limit} "));
        match self.kind {
            Kind::Boolean => write!(f, "true or false"),
            Kind::Uint64 => write!(f, "a number below 2^64 in plain digits"),
            Kind::Uint256 => write!(f, "a number below 2^256 in plain digits"),
            Kind::Bytes(length) => write!(f, "0x and {length} bytes in hexadecimal"),
            Kind::ByteList(limit) => write!(f, "0x and {}bytes in hexadecimal", at_most(*limit)),
            Kind::Bitvector(size) => write!(f, "0x and {} bits in hexadecimal", size.of(sizes)),
            Kind::Bitlist(limit) => {
                write!(f, "0x and {}bits with an end mark in hexadecimal", at_most(*limit))
            }
            Kind::Vector(_, length) => write!(f, "a list of {length} elements"),
            Kind::List(_, limit) => write!(f, "a list of {}elements", at_most(*limit)),
            Kind::Container(_) | Kind::ProgressiveContainer(_) => write!(f, "an object"),
            Kind::Beside(kind) => Self { kind, ..*self }.expecting(f),
        }
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Chunk, E> {
        match self.kind {
            Kind::Boolean => Ok(number(value.into())),
            _ => Err(E::invalid_type(Unexpected::Bool(value), &self)),
        }
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Chunk, E> {
        match self.kind {
            Kind::Uint64 | Kind::Uint256 | Kind::Beside(Kind::Uint64) => Ok(self.leaf(number(value))),
            _ => Err(E::invalid_type(Unexpected::Unsigned(value), &self)),
        }
    }

    /// The error does not quote the text, which may be megabytes long.
    fn visit_str<E: Error>(self, text: &str) -> Result<Chunk, E> {
        let leaf = self.text(self.kind, text);
        leaf.map(|leaf| self.leaf(leaf))
            .ok_or_else(|| E::invalid_value(Unexpected::Other("this text"), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<Chunk, A::Error> {
        match *self.kind {
            Kind::Vector(element, length) => self.vector(elements, element, length),
            Kind::List(element, limit) => self.list(elements, element, limit),
            // The specification defines some byte lists as lists of numbers. They have this form.
            Kind::ByteList(limit) => self.packed(elements, 1, limit),
            _ => Err(A::Error::invalid_type(Unexpected::Seq, &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Chunk, A::Error> {
        match *self.kind {
            Kind::Container(fields) => {
                let leaves = fields.iter().filter(|(_, kind)| !matches!(kind, Kind::Beside(_))).count();
                self.container(map, fields, Width::Leaves(leaves)).map(|root| self.leaf(root))
            }
            Kind::ProgressiveContainer(fields) => {
                let root = self.container(map, fields, Width::Progressive)?;
                // One bit for each active field. So far, all fields are active.
                Ok(hash(&root, &number((1 << fields.len()) - 1)))
            }
            _ => Err(A::Error::invalid_type(Unexpected::Map, &self)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::kind::{ROOT, at_most};
    use super::*;

    static BITVECTOR: Kind = Kind::Bitvector(Size { mainnet: 4, minimal: 4 });
    static BITLIST: Kind = Kind::Bitlist(at_most(8));
    static BYTES: Kind = Kind::ByteList(at_most(2));
    static NUMBERS: Kind = Kind::List(&Kind::Uint64, at_most(2));
    static ROOTS: Kind = Kind::List(&ROOT, at_most(1));
    static VECTOR: Kind = Kind::Vector(&ROOT, 1);

    fn read(kind: &'static Kind, text: &str) -> Result<Chunk, serde_json::Error> {
        let reader = Reader::new(Sizes::Mainnet, [&[], &[]]);
        reader.value(kind).deserialize(&mut serde_json::Deserializer::from_str(text))
    }

    #[test]
    fn lengths_are_those_of_the_table() {
        let root = format!("\"0x{}\"", "ab".repeat(32));
        let (one, two) = (format!("[{root}]"), format!("[{root},{root}]"));
        for (kind, good, bad) in [
            (&BITVECTOR, vec!["\"0x0f\""], vec!["\"0x1f\"", "\"0x0f00\"", "\"0x\"", "15"]),
            (
                &BITLIST,
                vec!["\"0x01\"", "\"0xff01\""],
                vec!["\"0x\"", "\"0x00\"", "\"0xff02\"", "\"0xff0001\""],
            ),
            (
                &BYTES,
                vec!["\"0x\"", "\"0x0102\"", "[1]"],
                vec!["\"0x010203\"", "\"0x1\"", "\"\"", "[1,2,3]", "[256]"],
            ),
            (&NUMBERS, vec!["[]", "[1,\"2\"]"], vec!["[1,2,3]", "[\"0x01\"]", "\"1\"", "{}"]),
            (&ROOTS, vec!["[]", &one], vec![&two]),
            (&VECTOR, vec![&one], vec!["[]", &two]),
        ] {
            for text in good {
                assert!(read(kind, text).is_ok(), "{kind:?} {text}");
            }
            for text in bad {
                assert!(read(kind, text).is_err(), "{kind:?} {text}");
            }
        }
        assert_eq!(read(&BYTES, "[\"1\",2]").unwrap(), read(&BYTES, "\"0x0102\"").unwrap());
    }

    #[test]
    fn the_end_mark_of_a_bitlist_is_not_hashed() {
        static LIMITED: Kind = Kind::Bitlist(at_most(512));
        static UNLIMITED: Kind = Kind::Bitlist(Limit::Progressive);
        for bits in [0_usize, 1, 7, 8, 9, 255, 256, 257, 512] {
            let mut content = vec![0_u8; bits.div_ceil(8)];
            for bit in (0..bits).filter(|bit| bit % 3 != 1) {
                content[bit / 8] |= 1 << (bit % 8);
            }
            let mut marked = content.clone();
            marked.resize(bits / 8 + 1, 0);
            marked[bits / 8] |= 1 << (bits % 8);
            for (kind, width) in [(&LIMITED, Width::Leaves(2)), (&UNLIMITED, Width::Progressive)] {
                let mut tree = Tree::new(width);
                tree.push_bytes(&content);
                let expected = hash(&tree.root(), &number(u64::try_from(bits).unwrap()));
                assert_eq!(
                    read(kind, &format!("\"0x{}\"", hex::encode(&marked))).unwrap(),
                    expected,
                    "{bits}"
                );
            }
        }
    }
}
