"""A validator that keeps its Ed25519 key, and asks Interlock before each signature.

Usage: INTERLOCK_KEY_URL=http://127.0.0.1:7406/v1/keys/my-key python3 signer.py KEY.pem

It reads one `HEIGHT ROUND STEP BLOCK` per line, and answers as `interlock chaos run --program` expects.
"""

import os
import select
import sys
from contextlib import suppress
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from interlock import DoNotSign, Interlock


def vote(interlock: Interlock, key: Ed25519PrivateKey, request: str) -> str:
    height, round_, step, block = request.split()
    message = f"vote/{height}/{round_}/{step}/{block}".encode()
    # The position comes from the message, and from nothing else.
    position = [int(height), int(round_), int(step)]
    try:
        interlock.permit(position, message)
    except DoNotSign as reason:
        return f"refused {request} {reason}"
    return f"signed {request} {message.hex()} {key.sign(message).hex()}"


def main() -> None:
    interlock = Interlock(os.environ["INTERLOCK_KEY_URL"])
    key = load_pem_private_key(Path(sys.argv[1]).read_bytes(), password=None)
    if not isinstance(key, Ed25519PrivateKey):
        sys.exit(f"{sys.argv[1]} is not an Ed25519 key")
    # Unbuffered, because `select` does not see lines in a buffer.
    with open(sys.stdin.fileno(), "rb", buffering=0) as requests:
        while True:
            if not select.select([requests], [], [], 1)[0]:
                # In the loop that signs: if this loop hangs, the lease moves to the standby.
                with suppress(DoNotSign):
                    interlock.lease()
            elif line := requests.readline():
                print(vote(interlock, key, line.decode().strip()), flush=True)
            else:
                return


if __name__ == "__main__":
    main()
