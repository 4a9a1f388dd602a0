"""A restarted process remembers which URLs have been healthy before."""

from pathlib import Path

from engine.observe.telemetry.healthy_once import MAX_ADDRESSES, HealthyOnceUrls

PAGE = "http://127.0.0.1/?key=hunter2"


def test_a_url_that_was_healthy_once_is_remembered_after_a_restart(tmp_path: Path) -> None:
    file = tmp_path / "answered"
    HealthyOnceUrls(file).add(PAGE)

    assert PAGE in HealthyOnceUrls(file)
    assert "http://127.0.0.1/other" not in HealthyOnceUrls(file)
    assert "hunter2" not in file.read_text()


def test_the_number_of_remembered_urls_is_bounded(tmp_path: Path) -> None:
    known = HealthyOnceUrls()
    for number in range(MAX_ADDRESSES + 1):
        known.add(f"http://h/{number}")

    assert "http://h/0" not in known
    assert f"http://h/{MAX_ADDRESSES}" in known
    (tmp_path / "answered").write_bytes(b"\xff\0")
    assert PAGE not in HealthyOnceUrls(tmp_path / "answered")


def test_a_failed_write_is_kept_in_memory_and_retried_later(
    tmp_path: Path,
) -> None:
    file = tmp_path / "folder" / "answered"
    known = HealthyOnceUrls(file)
    known.add(PAGE)
    assert PAGE in known

    file.parent.mkdir()
    known.add(PAGE)

    assert PAGE in HealthyOnceUrls(file)
