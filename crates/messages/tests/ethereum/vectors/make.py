"""Writes requests.json beside this file: sign requests of every type and fork with the signing roots and signatures that
the executable consensus specification gives them. The same versions write the same file.

    pip install eth-consensus-specs==1.7.0b4 ckzg==2.1.8 milagro-bls-binding==1.9.1     # Python 3.12 or newer
    python make.py
"""

import hashlib
import importlib
import json
import pathlib
import random

import milagro_bls_binding as bls
from eth_consensus_specs.debug.random_value import RandomizationMode, get_random_ssz_object
from eth_consensus_specs.utils.ssz.ssz_impl import serialize
from ssz.boolean import Boolean
from ssz.byte_arrays import ByteList
from ssz.collections import List, ProgressiveList, Vector
from ssz.container import Container, ProgressiveContainer
from ssz.uint import BaseUint, Uint8

FORKS = ["phase0", "altair", "bellatrix", "capella", "deneb", "electra", "fulu", "gloas"]
ZERO = "0x" + "00" * 32

# Genesis validators root, slots per epoch, and per fork its version and first epoch. Gloas has no date on mainnet yet.
MAINNET = (
    "0x4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95",
    32,
    [(f"0x0{n}000000", epoch) for n, epoch in enumerate([0, 74240, 144896, 194048, 269568, 364032, 411392, 600000])],
)
GNOSIS = (
    "0xf5dcb5564e829aab27264b9becd5dfaa017085611224cb3036f573368dbb9d47",
    16,
    [(f"0x0{n}000064", epoch) for n, epoch in enumerate([0, 512, 385536, 648704, 889856, 1337856, 1714688, 3000000])],
)
# A test network: all of its forks have one version.
DEVNET = ("0x" + "d7" * 32, 8, [("0x00000001", 100 * n) for n in range(8)])


def spec(fork, preset="mainnet"):
    return importlib.import_module(f"eth_consensus_specs.{fork}.{preset}")


def secret_key(number):
    """A test key. With two bits less than a hash it is always below the order of the curve."""
    first, *rest = hashlib.sha256(b"interlock test key %d" % number).digest()
    return bytes([first & 0x3F, *rest])


def to_json(value):
    """As beacon nodes write it: numbers in quotes, bytes and bits in hexadecimal."""
    if isinstance(value, Boolean):
        return bool(value)
    if isinstance(value, BaseUint):
        return str(int(value))
    if isinstance(value, (Container, ProgressiveContainer)):
        return {name: to_json(getattr(value, name)) for name in type(value).model_fields}
    if isinstance(value, (List, ProgressiveList, Vector)) and type(value).ELEMENT_TYPE is not Uint8:
        return [to_json(element) for element in value]
    return "0x" + serialize(value).hex()


class Maker:
    """Requests of one network in one fork."""

    def __init__(self, cases, label, network, fork, preset="mainnet"):
        self.cases, self.label, self.fork, self.preset = cases, label, fork, preset
        self.spec = spec(fork, preset)
        self.root, self.slots_per_epoch, self.forks = network
        at = FORKS.index(fork)
        (self.version, self.first), self.previous = self.forks[at], self.forks[max(at - 1, 0)][0]
        self.dice = random.Random(f"{label} {fork}")
        self.epoch = self.first + 7

    def slot(self):
        return self.epoch * self.slots_per_epoch + self.dice.randrange(self.slots_per_epoch)

    def random(self, kind, length=3):
        return get_random_ssz_object(self.dice, kind, 70, length, RandomizationMode.mode_random, False)

    def add(self, kind, field, message, signed, purpose, epoch=None, version=None, note=""):
        """`signed`: the value whose root is signed. Without an epoch the message holds on every fork."""
        s, anywhere = self.spec, epoch is None
        if version is None:
            version = self.forks[0][0] if anywhere else self.previous if epoch < self.first else self.version
        root = bytes.fromhex((ZERO if anywhere else self.root)[2:])
        domain = s.compute_domain(s.DomainType(purpose), s.Version(bytes.fromhex(version[2:])), s.Root(root))
        signing_root = bytes(s.compute_signing_root(signed, domain))
        secret = secret_key(len(self.cases) % 5)
        request = {"type": kind, field: message}
        if not anywhere:
            fork = {"previous_version": self.previous, "current_version": self.version, "epoch": str(self.first)}
            request["fork_info"] = {"fork": fork, "genesis_validators_root": self.root}
        case = {
            "name": f"{kind} {self.label} {self.fork}{note}",
            "public_key": "0x" + bls.SkToPk(secret).hex(),
            "signing_root": "0x" + signing_root.hex(),
            "signature": "0x" + bls.Sign(secret, signing_root).hex(),
            "request": request,
        }
        if self.preset != "mainnet":
            case["preset"] = self.preset
        elif self.label != "mainnet":
            case["network"] = self.label
        self.cases.append(case)

    def attestation(self, before=False):
        data = self.random(self.spec.AttestationData)
        epoch = self.first - 1 if before else self.epoch
        data.target.epoch, data.source.epoch = epoch, epoch - 1
        data.slot = epoch * self.slots_per_epoch
        note = ", for the epoch before the fork" if before else ""
        self.add("ATTESTATION", "attestation", to_json(data), data, b"\x01\0\0\0", epoch, note=note)

    def block(self):
        name = self.fork.upper()
        if self.fork in ("phase0", "altair"):
            block = self.random(self.spec.BeaconBlock, 2)
            block.slot = self.slot()
            message = {"version": name, "block": to_json(block)}
            if self.fork == "phase0":
                self.add("BLOCK", "block", to_json(block), block, b"\0\0\0\0", self.epoch)
        else:
            block = self.random(self.spec.BeaconBlockHeader)
            block.slot = self.slot()
            message = {"version": name, "block_header": to_json(block)}
        self.add("BLOCK_V2", "beacon_block", message, block, b"\0\0\0\0", self.epoch)

    def aggregate(self):
        proof = self.random(self.spec.AggregateAndProof, 300)
        proof.aggregate.data.slot = self.slot()
        message, field, purpose = to_json(proof), "aggregate_and_proof", b"\x06\0\0\0"
        self.add("AGGREGATE_AND_PROOF", field, message, proof, purpose, self.epoch)
        message = {"version": self.fork.upper(), "data": message}
        self.add("AGGREGATE_AND_PROOF_V2", field, message, proof, purpose, self.epoch)

    def exit(self):
        message = self.spec.VoluntaryExit(epoch=self.epoch, validator_index=self.dice.randrange(2**20))
        # EIP-7044: since Deneb an exit holds for ever.
        version = self.forks[3][0] if FORKS.index(self.fork) >= 4 else None
        self.add("VOLUNTARY_EXIT", "voluntary_exit", to_json(message), message, b"\x04\0\0\0", self.epoch, version)

    def numbers(self):
        slot = self.spec.Slot(self.slot())
        self.add("AGGREGATION_SLOT", "aggregation_slot", {"slot": str(slot)}, slot, b"\x05\0\0\0", self.epoch)
        epoch = self.spec.Epoch(self.epoch)
        self.add("RANDAO_REVEAL", "randao_reveal", {"epoch": str(epoch)}, epoch, b"\x02\0\0\0", self.epoch)

    def sync_committee(self):
        s, slot = self.spec, self.slot()
        root = self.random(s.Root)
        message = {"beacon_block_root": to_json(root), "slot": str(slot)}
        self.add("SYNC_COMMITTEE_MESSAGE", "sync_committee_message", message, root, b"\x07\0\0\0", self.epoch)
        data = s.SyncAggregatorSelectionData(slot=slot, subcommittee_index=2)
        kind, field = "SYNC_COMMITTEE_SELECTION_PROOF", "sync_aggregator_selection_data"
        self.add(kind, field, to_json(data), data, b"\x08\0\0\0", self.epoch)
        proof = self.random(s.ContributionAndProof)
        proof.contribution.slot = slot
        kind, field = "SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF", "contribution_and_proof"
        self.add(kind, field, to_json(proof), proof, b"\x09\0\0\0", self.epoch)

    def since_gloas(self):
        s, slot = self.spec, self.slot()
        for kind, container, purpose, path in [
            ("EXECUTION_PAYLOAD_ENVELOPE", s.ExecutionPayloadEnvelope, b"\x0b\0\0\0", ["payload", "slot_number"]),
            ("EXECUTION_PAYLOAD_BID", s.ExecutionPayloadBid, b"\x0b\0\0\0", ["slot"]),
            ("PAYLOAD_ATTESTATION_MESSAGE", s.PayloadAttestationData, b"\x0c\0\0\0", ["slot"]),
            ("PROPOSER_PREFERENCES", s.ProposerPreferences, b"\x0d\0\0\0", ["proposal_slot"]),
        ]:
            message = self.random(container, 9)
            holder = message
            for name in path[:-1]:
                holder = getattr(holder, name)
            setattr(holder, path[-1], slot)
            self.add(kind, kind.lower(), {"version": "GLOAS", "data": to_json(message)}, message, purpose, self.epoch)

    def everywhere(self):
        """What the builder specification and deposits have: valid on every fork."""
        s = self.spec

        class ValidatorRegistration(Container):
            fee_recipient: s.ExecutionAddress
            gas_limit: s.Uint64
            timestamp: s.Uint64
            pubkey: s.BLSPubkey

        class Data(ByteList):
            LIMIT = 4096

        class BuilderRequestAuth(Container):
            data: Data
            slot: s.Slot

        message = self.random(ValidatorRegistration)
        kind = "VALIDATOR_REGISTRATION"
        self.add(kind, kind.lower(), to_json(message), message, b"\0\0\0\x01")
        message = self.random(BuilderRequestAuth)
        kind, wrapped = "BUILDER_REQUEST_AUTH", {"version": "GLOAS", "data": to_json(message)}
        self.add(kind, kind.lower(), wrapped, message, b"\x0b\0\0\x01")
        message = self.random(s.DepositMessage)
        stated = to_json(message) | {"genesis_fork_version": "0x12345678"}
        self.add("DEPOSIT", "deposit", stated, message, b"\x03\0\0\0", version="0x12345678")


def main():
    cases = []
    for fork in FORKS:
        maker = Maker(cases, "mainnet", MAINNET, fork)
        maker.attestation()
        maker.block()
        maker.aggregate()
        maker.exit()
        if fork != "phase0":
            maker.attestation(before=True)
            maker.sync_committee()
    maker.numbers()
    maker.since_gloas()
    maker.everywhere()
    maker = Maker(cases, "gnosis", GNOSIS, "fulu")
    maker.attestation(before=True)
    maker.numbers()
    maker.exit()
    maker.everywhere()
    for fork in ["altair", "electra"]:
        maker = Maker(cases, "devnet", DEVNET, fork, "minimal")
        maker.block()
        maker.aggregate()
        maker.sync_committee()
    path = pathlib.Path(__file__).with_name("requests.json")
    path.write_text("[\n" + ",\n".join(json.dumps(case) for case in cases) + "\n]\n")
    print(f"{path.name}: {len(cases)} requests")


main()
