"""Reads each file of a directory with a reader of another project. Usage: read.py DIRECTORY TEXT

A reader raises an exception if the file is malformed, and returns what it has read. For a file below the folder `text`,
that must contain TEXT. The file `secret` in the working directory has the passphrase of encrypted keys.
"""

import base64
import csv
import json
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import html5lib
import jsonschema
import tree_sitter
import tree_sitter_powershell
from google.protobuf import json_format
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from prometheus_client.parser import text_string_to_metric_families

Reader = Callable[[Path], object]
Schema = dict[str, object]


def require(condition: object, problem: str) -> None:
    if not condition:
        raise ValueError(problem)


def run(*command: str | Path, stdin: str = "") -> str:
    """Returns stdout. A warning counts as a failure."""
    ended = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=240, check=False)
    require(ended.returncode == 0 and not ended.stderr, f"{command[0]}: {ended.stderr}{ended.stdout}")
    return ended.stdout


def program(*command: str) -> Reader:
    return lambda path: run(*command, path)


def read_text(path: Path) -> str:
    """Unlike `Path.read_text`, this keeps the line ends."""
    return path.read_bytes().decode()


def unique_fields(pairs: list[tuple[str, object]]) -> dict[str, object]:
    require(len(dict(pairs)) == len(pairs), f"a field is repeated: {[name for name, _ in pairs]}")
    return dict(pairs)


def refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not JSON")


def parse_json(text: str) -> Any:
    return json.loads(text, object_pairs_hook=unique_fields, parse_constant=refuse_constant)


def read_json(path: Path) -> Any:
    return parse_json(read_text(path))


def read_json_lines(path: Path) -> object:
    text = read_text(path)
    require(text.endswith("\n"), "the last line has no end")
    return [parse_json(line) for line in text.splitlines()]


def json_with(schema: Schema) -> Reader:
    return lambda path: jsonschema.validate(read_json(path), schema)


def record(required: Schema, **optional: Schema) -> Schema:
    return {"type": "object", "properties": required | optional, "required": [*required], "additionalProperties": False}


def list_of(item: Schema) -> Schema:
    return {"type": "array", "items": item, "minItems": 1}


def text_like(pattern: str) -> Schema:
    return {"type": "string", "pattern": f"^{pattern}$"}


DECIMAL = text_like("[0-9]+")
INTEGER: Schema = {"type": "integer"}
ROOT = text_like("0x[0-9a-f]{64}")
HISTORY = record(
    {
        "pubkey": text_like("0x[0-9a-f]{96}"),
        "signed_blocks": list_of(record({"slot": DECIMAL}, signing_root=ROOT)),
        "signed_attestations": list_of(record({"source_epoch": DECIMAL, "target_epoch": DECIMAL}, signing_root=ROOT)),
    }
)
METADATA = record({"interchange_format_version": text_like("5"), "genesis_validators_root": ROOT})


def read_csv(path: Path) -> object:
    with path.open(newline="", encoding="utf-8") as file:
        head, *rows = csv.reader(file, strict=True)
    require(all(name.isidentifier() for name in head), f"a column has a wrong name: {head}")
    require(rows, "it has no rows")
    return [dict(zip(head, row, strict=True)) for row in rows]


def read_html(path: Path) -> object:
    parser = html5lib.HTMLParser()
    # With bytes, the page must name its own encoding.
    page = parser.parse(path.read_bytes())
    require(not parser.errors, str(parser.errors))
    return list(page.itertext())


def read_metrics(path: Path) -> None:
    families = list(text_string_to_metric_families(read_text(path)))
    require(families, "it has no metrics")
    unique_fields([(family.name, family) for family in families])

    for family in families:
        require(family.type != "unknown" and family.documentation, f"{family.name} lacks TYPE or HELP")
        unique_fields([(f"{sample.name}{sorted(sample.labels.items())}", sample) for sample in family.samples])


def read_traces(path: Path) -> None:
    """OTLP differs from the JSON of Protobuf in one point: IDs are hexadecimal."""

    def to_base64(field: re.Match[str]) -> str:
        return field[1] + base64.b64encode(bytes.fromhex(field[2])).decode()

    text = re.sub(r'("(?:trace|span|parentSpan)Id":")([^"]*)', to_base64, read_text(path))
    require(json_format.Parse(text, ExportTraceServiceRequest()).resource_spans, "it has no spans")


def read_pem(path: Path) -> None:
    commands = {
        "CERTIFICATE": ["x509"],
        "CERTIFICATE REQUEST": ["req"],
        "X509 CRL": ["crl"],
        "PRIVATE KEY": ["pkey"],
        "ENCRYPTED PRIVATE KEY": ["pkey", "-passin", "file:secret"],
    }
    blocks = list(re.finditer(r"-----BEGIN (.+?)-----.*?-----END \1-----\n", read_text(path), re.DOTALL))
    require(blocks, "it has no PEM block")
    for block in blocks:
        run("openssl", *commands[block[1]], "-noout", stdin=block[0])


def read_powershell(path: Path) -> None:
    parser = tree_sitter.Parser(tree_sitter.Language(tree_sitter_powershell.language()))
    # The grammar lacks calls of a method without parentheses.
    script = re.sub(r"\.Where(\{.*\})", r".Where(\1)", read_text(path))
    require(not parser.parse(script.encode()).root_node.has_error, "syntax error")


def read_elvish(path: Path) -> None:
    """Only an interactive shell has the namespace `edit`."""
    run("elvish", "-compileonly", "/dev/stdin", stdin="var edit: = (ns [&])\n" + read_text(path))


def read_script(path: Path) -> object:
    """Runs only the assignments at the top, and returns their values."""
    run("dash", "-n", path)
    # Not each script uses all common variables.
    run("shellcheck", "--severity=warning", "--exclude=SC2034", path)

    assignments = read_text(path).split("\n#")[0]
    return run("dash", "-a", stdin=f"{assignments}\nenv")


def read_machines(path: Path) -> None:
    run("awk", "NF != 2 { exit 1 }", path)


def read_git_ignore(path: Path) -> None:
    """Git must apply the file to the key of a CA."""
    with tempfile.TemporaryDirectory() as scratch:
        run("git", "init", "--quiet", "--initial-branch=main", scratch)
        run("git", "-C", scratch, "-c", f"core.excludesFile={path.resolve()}", "check-ignore", "ca.key")


READERS: dict[str, Reader] = {
    "#!/bin/sh": read_script,
    "homes": read_machines,
    "machines": read_machines,
    ".1": program("groff", "-man", "-Kutf8", "-Tutf8", "-z", "-ww", "-Wbreak"),
    ".base64": lambda path: base64.b64decode(read_text(path).strip(), validate=True),
    ".bash": program("bash", "-n"),
    ".cometbft": json_with(record({"height": DECIMAL, "round": INTEGER, "step": INTEGER})),
    ".csr": read_pem,
    ".csv": read_csv,
    ".eip3076": json_with(record({"metadata": METADATA, "data": list_of(HISTORY)})),
    ".elv": read_elvish,
    ".fish": program("fish", "--no-config", "--no-execute"),
    ".gitignore": read_git_ignore,
    ".html": read_html,
    ".json": read_json,
    ".jsonl": read_json_lines,
    ".key": read_pem,
    ".otlp": read_traces,
    ".pem": read_pem,
    ".prom": read_metrics,
    ".ps1": read_powershell,
    ".svg": ElementTree.parse,
    ".tmkms": json_with(record({"height": DECIMAL, "round": DECIMAL, "step": INTEGER, "block_id": {}})),
    ".toml": lambda path: tomllib.loads(read_text(path)),
    ".xml": ElementTree.parse,
    ".zsh": program("zsh", "-n"),
}


def read(path: Path) -> object:
    kind = "#!/bin/sh" if path.read_bytes().startswith(b"#!/bin/sh\n") else path.suffix or path.name
    require(kind in READERS, f"no reader for {kind}: add one to READERS")
    return READERS[kind](path)


def contains(value: object, text: str) -> bool:
    if isinstance(value, dict):
        return contains(list(value.values()), text)
    if isinstance(value, list):
        return any(contains(item, text) for item in value)
    return isinstance(value, str) and text in value


def main(directory: Path, text: str) -> None:
    problems = []
    for path in sorted(filter(Path.is_file, directory.rglob("*"))):
        # A failed chaos run keeps the data directories of its processes.
        if "world" in path.relative_to(directory).parts:
            continue

        # Reports for people show a hidden character as an escape.
        expected = text.replace("\u200b", r"\u200b") if path.suffix in (".csv", ".html") else text
        try:
            value = read(path)
            if path.is_relative_to(directory / "text"):
                require(contains(value, expected), f"the text {text} is missing or changed: {value}")
        except Exception as error:  # noqa: BLE001 (each reader has its own errors)
            problems.append(f"{path.relative_to(directory)}: {str(error)[:1000]}")

    if problems:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
