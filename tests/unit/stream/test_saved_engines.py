"""Saved remote engines: which one a command selects, and which key it uses."""

import os
from pathlib import Path

import msgspec
import pytest

from controlroom.cli.common_arguments import engine_from_arguments
from engine.core.codec import Malformed, decode
from engine.core.signing import Domain, Ed25519Verifier
from engine.core.types import AuthorId, Digest, Signed
from engine.stream import remote
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import find_remote_engine
from engine.stream.saved_engines import SavedEngine, SavedEngines
from main import make_parser

ANA = AuthorId("ana")
SHOP = SavedEngine("wss://10.0.0.5:8700", ANA, Digest(b"s" * 32), "a certificate")
PROD = SavedEngine("wss://10.0.0.6:8700", ANA, Digest(b"p" * 32))


@pytest.fixture
def engines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SavedEngines:
    """Return two saved engines, of which ``prod`` is newer. No local instance is running."""
    engines = SavedEngines(tmp_path / "engines")
    for at, (name, known) in enumerate({"shop": SHOP, "prod": PROD}.items()):
        engines.begin(name, known)
        engines.remember(name, known)
        os.utime(engines.directory / f"{name}.json", (at, at))
    monkeypatch.setattr(remote, "live_instances", list)
    return engines


def _meant(connect: str, engines: SavedEngines) -> SavedEngine | None:
    found = find_remote_engine(connect, engines=engines)
    return found.known if found is not None else None


def test_an_engine_is_selected_by_name_by_address_or_as_the_newest(engines: SavedEngines) -> None:
    assert _meant("shop", engines) == SHOP
    assert _meant("wss://10.0.0.5:8700/", engines) == SHOP
    assert _meant("", engines) == PROD
    assert _meant("wss://10.0.0.7:8700", engines) is None
    assert find_remote_engine("", is_here=True, engines=engines) is None


def test_a_saved_engines_address_can_be_overridden(engines: SavedEngines) -> None:
    url = "ws://127.0.0.1:8701"

    assert _meant(f"shop@{url}", engines) == msgspec.structs.replace(SHOP, url=url)


def test_a_running_local_instance_is_preferred_to_remote_engines(
    engines: SavedEngines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "live_instances", lambda: ["one"])

    assert _meant("", engines) is None
    assert _meant("shop", engines) == SHOP


def test_an_unknown_name_lists_the_saved_engines(engines: SavedEngines) -> None:
    with pytest.raises(EngineUnavailable, match="saved engines: prod, shop"):
        _meant("shap", engines)
    with pytest.raises(EngineUnavailable, match="no saved engine is named"):
        _meant("../shop", engines)


def test_a_damaged_file_and_a_key_readable_by_others_are_named(engines: SavedEngines) -> None:
    engines.key_file("shop").chmod(0o644)
    with pytest.raises(EngineUnavailable, match=r"shop\.key: other users can read"):
        _meant("shop", engines)
    (engines.directory / "prod.json").write_text("{}")
    with pytest.raises(EngineUnavailable, match=r"prod\.json: invalid engine file"):
        _meant("prod", engines)


def test_a_replay_contacts_no_saved_engine(
    engines: SavedEngines, monkeypatch: pytest.MonkeyPatch
) -> None:
    (engines.directory / "prod.json").write_text("{}")
    monkeypatch.setattr(remote, "SavedEngines", lambda: engines)
    parser = make_parser()

    assert engine_from_arguments(parser.parse_args(["window", "--replay", "x"])) == EngineLocator()
    with pytest.raises(EngineUnavailable, match=r"prod\.json"):
        engine_from_arguments(parser.parse_args(["window"]))


def test_a_new_key_replaces_the_old_one_only_after_it_takes_effect(
    engines: SavedEngines,
) -> None:
    before = engines.key_file("shop").read_bytes()
    with pytest.raises(Malformed, match="--as NAME"):
        engines.begin("shop", PROD)
    with pytest.raises(Malformed, match=r"saved for the operator ana; .* for bob with --as NAME"):
        engines.begin("shop", msgspec.structs.replace(SHOP, person=AuthorId("bob")))

    engines.begin("shop", SHOP)
    engines.give_up("shop")
    assert engines.key_file("shop").read_bytes() == before

    own = engines.begin("shop", SHOP)
    engines.remember("shop", SHOP)
    found = find_remote_engine("shop", engines=engines)
    assert found is not None
    assert found.signer.public_key == own.public_key
    assert engines.key_file("shop").stat().st_mode & 0o777 == 0o600

    engines.forget("shop")
    assert engines.names() == ["prod"]
    assert not engines.key_file("shop").exists()


def test_an_open_client_continues_with_a_newly_accepted_key(engines: SavedEngines) -> None:
    found = find_remote_engine("shop@ws://127.0.0.1:8701", engines=engines)
    assert found is not None
    found.epoch, operator = 1, found.operator()

    own = engines.begin("shop", SHOP)
    engines.remember("shop", msgspec.structs.replace(SHOP, certificate="renewed"))

    target = found.target()
    assert (target.url, target.pinned) == ("ws://127.0.0.1:8701", "renewed")
    signed = decode(operator.freeze(1).payload, Signed)
    assert Ed25519Verifier().verify(
        own.public_key, Domain.SUBMISSION, signed.payload, signed.signature
    )
    engines.forget("shop")
    with pytest.raises(EngineUnavailable, match="no saved engine is named 'shop'"):
        found.target()
