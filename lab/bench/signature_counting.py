"""Recording and replay of signature operations, to measure the minimum cost of consensus."""

from time import process_time

from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier


class SignatureTally:
    """A record of all signatures that were created or verified since the last ``clear``."""

    def __init__(self) -> None:
        self.signed: list[tuple[Ed25519Signer, Domain, bytes]] = []
        self.checked: list[tuple[bytes, Domain, bytes, bytes]] = []

    def clear(self) -> None:
        """Discard all recorded signatures."""
        self.signed.clear()
        self.checked.clear()

    def floor_s(self) -> float:
        """Repeat the recorded signing and verifying, and return the CPU seconds that it takes.

        This is the minimum possible cost of the measured consensus work. Keys are parsed
        beforehand, as in a replica. The repetition is recorded too, so that it has the same
        recording overhead as the original.
        """
        again = SignatureTally()
        signed = [(CountingSigner(signer, again), domain, it) for signer, domain, it in self.signed]
        verifier = CountingVerifier(again)
        for public_key in {public_key for public_key, *_ in self.checked}:
            verifier.verify(public_key, Domain.CONSENSUS, b"", bytes(64))
        started = process_time()
        for signer, domain, payload in signed:
            signer.sign(domain, payload)
        for public_key, domain, payload, signature in self.checked:
            verifier.verify(public_key, domain, payload, signature)
        return process_time() - started


class CountingSigner:
    """A signer that records everything it signs."""

    def __init__(self, signer: Ed25519Signer, tally: SignatureTally) -> None:
        """Wrap ``signer`` so that each signature it makes is recorded in the given counter."""
        self._signer = signer
        self._tally = tally

    @property
    def public_key(self) -> bytes:
        """The signer's 32-byte public key."""
        return self._signer.public_key

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        """Return a 64-byte signature over ``payload`` in ``domain``."""
        self._tally.signed.append((self._signer, domain, payload))
        return self._signer.sign(domain, payload)


class CountingVerifier:
    """A verifier that records every verification request."""

    def __init__(self, tally: SignatureTally) -> None:
        """Create a signature verifier that records each verification in the given counter.

        The verifier shares no state with others, as if it ran in a separate process.
        """
        self._verify = Ed25519Verifier().verify
        self._note = tally.checked.append

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        """Check whether ``signature`` over ``payload`` in ``domain`` is valid for ``public_key``."""
        self._note((public_key, domain, payload, signature))
        return self._verify(public_key, domain, payload, signature)
