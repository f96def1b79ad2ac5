"""A signer that calls the guard cluster with gRPC. Prefer the local API, which does all of this for you.

It reads one `POSITION MESSAGE` per line. See examples/README.md and docs/api.md.
"""

import argparse
import hashlib
import hmac
import itertools
import json
import os
import select
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "proto"))
# Generates the code now. A real program does that when it is built.
types, _ = grpc.protos_and_services("interlock/v1/types.proto")
guard, services = grpc.protos_and_services("interlock/v1/guard.proto")

ATTEMPT_S = 2.0  # Longest wait for one guard node.
PAUSE_S = 0.1  # Between two attempts, and between two heartbeats.
STUCK_S = 5.0  # If the loop that signs makes no progress for this long, the lease moves.
# The request itself is wrong, and nothing was written.
REFUSED = {
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.NOT_FOUND,
    grpc.StatusCode.FAILED_PRECONDITION,
    grpc.StatusCode.ALREADY_EXISTS,
    grpc.StatusCode.OUT_OF_RANGE,
    grpc.StatusCode.UNIMPLEMENTED,
}


class Refused(Exception):
    """Do not sign this request."""


class NotCommitted(Exception):
    """Certainly nothing was written."""


class Unknown(Exception):
    """The request may be committed. Do not sign. Repeat exactly the same request."""


class Cluster:
    """Finds the leader, and separates the four outcomes."""

    def __init__(self, nodes: dict[int, str], ca: Path, cert: Path, key: Path) -> None:
        credentials = grpc.ssl_channel_credentials(ca.read_bytes(), key.read_bytes(), cert.read_bytes())
        self.stubs = {}
        for node_id, address in nodes.items():
            options = [
                # The certificate of a guard node has its ID, not its address.
                ("grpc.ssl_target_name_override", f"{node_id}.node.interlock"),
                # By default, the pause before a new connection grows to two minutes.
                ("grpc.max_reconnect_backoff_ms", 1000),
            ]
            self.stubs[node_id] = services.GuardStub(grpc.secure_channel(address, credentials, options))
        self.ring = itertools.cycle(nodes)
        self.leader = 0

    def call(self, method: str, request: Any, seconds: float) -> Any:
        """Repeats the same request until there is an answer."""
        deadline = time.monotonic() + seconds
        unknown = None
        while time.monotonic() < deadline:
            node = self.leader if self.leader in self.stubs else next(self.ring)
            try:
                answer = getattr(self.stubs[node], method)(request, timeout=ATTEMPT_S)
                self.leader = node
                return answer
            except grpc.RpcError as error:
                metadata: dict[str, Any] = {entry.key: entry.value for entry in error.trailing_metadata() or ()}
                self.leader = 0
                if error.code() in REFUSED:
                    raise Refused(error.details()) from error
                if metadata.get("interlock-outcome") == "not-committed":
                    self.leader = int(metadata.get("interlock-leader", 0))
                else:
                    # Also UNAVAILABLE without that metadata: the request may have arrived.
                    unknown = f"node {node}: {error.code().name}: {error.details()}"
            time.sleep(PAUSE_S)
        raise Unknown(unknown) if unknown else NotCommitted("no leader answered")


class Watermark:
    """The newest position that this signer signed, on its disk. It refuses what a faulty leader approves."""

    def __init__(self, path: Path) -> None:
        if not path.exists():
            raise Refused(f"{path} is missing, so it is unknown what was signed here; for a new signer, use --enroll")
        self.path = path
        self.last = json.loads(path.read_text())
        self.has_failed = False

    @staticmethod
    def enroll(path: Path, height: int) -> None:
        """Creates the file. Nothing up to `height` will be signed."""
        if path.exists():
            raise Refused(f"{path} exists; start without --enroll")
        write_durably(path, {"position": height, "payload": None})

    def advance(self, position: int, payload: bytes) -> None:
        new = {"position": position, "payload": payload.hex()}
        if self.has_failed:
            raise Refused("local watermark: an earlier write failed; repair the disk, then restart")
        if position <= self.last["position"] and new != self.last:
            raise Refused(f"local watermark: {self.last} is already signed")
        try:
            write_durably(self.path, new)
        except OSError as error:
            self.has_failed = True
            raise Refused(f"local watermark: {error}") from error
        self.last = new


def write_durably(path: Path, content: object) -> None:
    unfinished = path.with_name(f"{path.name}.new")
    with unfinished.open("w") as file:
        json.dump(content, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(unfinished, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


class Signer:
    """One process, with one incarnation and a session with each guard node."""

    def __init__(self, cluster: Cluster, cluster_id: bytes, key_id: bytes, watermark: Watermark) -> None:
        self.cluster = cluster
        self.watermark = watermark
        # Never stored: two processes must not have the same incarnation.
        self.who = {"cluster_id": cluster_id, "key_id": key_id, "incarnation": os.urandom(16)}
        self.progress_at = time.monotonic()
        self.stopping = threading.Event()
        self.lock = threading.Lock()  # For the next four fields.
        self.update = guard.KeyUpdate()
        self.drain_epoch = 0
        self.drain_until = 0.0
        self.is_signing = False
        for stub in cluster.stubs.values():
            threading.Thread(target=self.keep_session, args=[stub], daemon=True).start()

    def keep_session(self, stub: Any) -> None:
        """No error ends this loop: an operator can correct even a refusal."""
        reported = None
        while not self.stopping.wait(PAUSE_S):
            try:
                for event in stub.Session(self.heartbeats()):
                    self.receive(event)
            except grpc.RpcError as error:
                if error.code() != reported:
                    print(f"session ended: {error.details()}", file=sys.stderr)
                reported = error.code()

    def heartbeats(self) -> Iterator[Any]:
        who = self.who
        hello = guard.Hello(cluster_id=who["cluster_id"], incarnation=who["incarnation"], key_ids=[who["key_id"]])
        yield guard.SessionRequest(hello=hello)
        for sequence in itertools.count(1):
            with self.lock:
                health = guard.KeyHealth(
                    key_id=who["key_id"],
                    fit=not self.watermark.has_failed,
                    node_connected=time.monotonic() - self.progress_at < STUCK_S,
                    drained_epoch=self.drain_epoch if self.is_draining() and not self.is_signing else None,
                )
            yield guard.SessionRequest(heartbeat=guard.Heartbeat(sequence=sequence, keys=[health]))
            if self.stopping.wait(PAUSE_S):
                return

    def receive(self, event: Any) -> None:
        with self.lock:
            # A guard node that is behind sends an old lease.
            if event.HasField("key_update") and event.key_update.log_index >= self.update.log_index:
                self.update = event.key_update
            elif event.HasField("drain"):
                self.drain_epoch = event.drain.epoch
                self.drain_until = time.monotonic() + event.drain.ends_after_ms / 1000

    def is_holder(self) -> bool:
        return bool(self.update.lease.holder.incarnation == self.who["incarnation"])

    def is_draining(self) -> bool:
        return bool(self.drain_epoch == self.update.lease.epoch) and time.monotonic() < self.drain_until

    def sign(self, position: int, message: bytes) -> str:
        with self.lock:
            if not self.is_holder() or self.is_draining():
                raise Refused("not the holder")
            epoch = self.update.lease.epoch
            self.is_signing = True
        try:
            payload = hashlib.sha256(message).digest()
            self.approve(epoch, position, payload)
            self.watermark.advance(position, payload)
            return hmac.new(b"the key would be here", payload, hashlib.sha256).hexdigest()
        finally:
            with self.lock:
                self.is_signing = False

    def approve(self, epoch: int, position: int, payload: bytes) -> None:
        """Returns only if the guard cluster approved exactly this."""
        where = types.GenericPosition(first=position)
        intent = types.Intent(generic=types.GenericIntent(position=where, payload=payload))
        request = guard.ApproveRequest(epoch=epoch, intent=intent, **self.who)
        answer = None
        while answer is None:
            try:
                answer = self.cluster.call("Approve", request, ATTEMPT_S)
            except (Unknown, NotCommitted) as error:
                print(f"asking again: {error}", file=sys.stderr)
            self.progress_at = time.monotonic()
        if not answer.HasField("approved"):
            raise Refused(answer.denied.message)
        got = answer.approved
        asked = (self.who["cluster_id"], self.who["key_id"], epoch, types.Position(generic=where), payload)
        if asked != (got.cluster_id, got.key_id, got.epoch, got.position, got.payload):
            raise Refused("the approval is for another request")

    def close(self) -> None:
        """Ends the heartbeats first. Otherwise this process could get the lease back."""
        self.stopping.set()
        if self.is_holder():
            self.cluster.call("Release", guard.ReleaseRequest(epoch=self.update.lease.epoch, **self.who), 10)


def serve(signer: Signer) -> None:
    # Unbuffered, because `select` does not see lines in a buffer.
    with open(sys.stdin.fileno(), "rb", buffering=0) as requests:
        while True:
            signer.progress_at = time.monotonic()
            if not select.select([requests], [], [], 1)[0]:
                continue
            line = requests.readline()
            if not line:
                return
            position, message = line.rstrip(b"\n").split(b" ", 1)
            try:
                print("signed", int(position), signer.sign(int(position), message), flush=True)
            except Refused as error:
                print("refused", int(position), error, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--guard", action="append", required=True, metavar="ID=HOST:PORT")
    parser.add_argument("--cluster-id", type=bytes.fromhex, required=True, help="as in `interlock cluster status`")
    parser.add_argument("--pki", type=Path, required=True, help="directory with ca.pem and the signer's certificate")
    parser.add_argument("--name", required=True, help="name of the signer, as in its certificate")
    parser.add_argument("--key", required=True, help="name of the key")
    parser.add_argument("--watermark", type=Path, required=True)
    parser.add_argument("--enroll", action="store_true", help="create the watermark of a new signer, and exit")
    options = parser.parse_args()
    nodes = {int(node_id): address for node_id, address in (item.split("=") for item in options.guard)}
    pki = options.pki
    cluster = Cluster(nodes, pki / "ca.pem", pki / f"signer-{options.name}.pem", pki / f"signer-{options.name}.key")
    found = cluster.call("GetKey", guard.GetKeyRequest(name=options.key), 30)
    # A cluster that was formatted or restored again has the same addresses, but may not know what the key signed.
    if found.cluster_id != options.cluster_id:
        raise Refused(f"this is cluster {found.cluster_id.hex()}, but --cluster-id is {options.cluster_id.hex()}")
    if options.enroll:
        Watermark.enroll(options.watermark, found.key.reach_height)
        return
    signer = Signer(cluster, options.cluster_id, found.key.key_id, Watermark(options.watermark))
    print("ready", flush=True)
    serve(signer)
    signer.close()
    print("released", flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Refused, NotCommitted, Unknown) as error:
        sys.exit(f"error: {error}")
