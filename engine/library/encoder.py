"""A model on this machine that says what a text means, as a vector: extra ``meaning``.

It is taken from a folder, or by its name from huggingface.co once; later searches ask nobody.
"""

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from engine.codec import Malformed

if TYPE_CHECKING:
    from numpy.typing import NDArray

WEIGHTS = ("onnx/model_quantized.onnx", "model_quantized.onnx", "onnx/model.onnx", "model.onnx")
"""Where a model's numbers lie in its folder; the small ones, in eight bits, come first."""
WORDS = "tokenizer.json"
MOST_TOKENS = 256
"""Of a text: all-MiniLM-L6-v2 was trained on no more."""
MOST_CHARACTERS = 8_000
MOST_BYTES = 1 << 30
"""Of a model: one that takes more would take the memory of the services beside it."""
ANSWERS_S = 10.0
_NAME = re.compile(r"[\w-][\w.-]{0,95}/[\w-][\w.-]{0,95}")


class Encoder:
    """One model."""

    def __init__(self, folder: Path, weights: str) -> None:
        """Load the model whose files lie in ``folder``.

        Raises:
            Malformed: the extra is not installed, or this is no such model.
        """
        # onnxruntime reads this at import; without it, it queues usage events for upload.
        os.environ["ORT_DISABLE_TELEMETRY"] = "1"
        try:
            import onnxruntime
            from tokenizers import Tokenizer
        except ImportError:
            raise Malformed("the extra meaning is not installed: main.py doctor says how") from None
        for file in (folder / weights, folder / WORDS):
            if file.stat().st_size > MOST_BYTES:
                raise Malformed(f"its {file.name} has more than {MOST_BYTES >> 30} GiB")
        options: Any = onnxruntime.SessionOptions()
        # The services that are looked after need the other cores.
        options.intra_op_num_threads = options.inter_op_num_threads = 1
        options.log_severity_level = 4
        try:
            self._words: Any = Tokenizer.from_file(str(folder / WORDS))
            self._words.no_padding()
            self._words.enable_truncation(MOST_TOKENS)
            self._model: Any = onnxruntime.InferenceSession(
                str(folder / weights), options, providers=["CPUExecutionProvider"]
            )
            self._takes = {it.name for it in self._model.get_inputs()}
            self.vector("")
        except Exception as error:  # Both libraries have errors of their own, below no common one.
            why = str(error).partition("\n")[0][:200]
            raise Malformed(f"it makes no vectors of texts: {why}") from None

    def vector(self, text: str) -> "NDArray[np.float32]":
        """What ``text`` means: of length one, so that the product of two says how alike they are."""
        ids = np.array([self._words.encode(text[:MOST_CHARACTERS]).ids], np.int64)
        given = {
            "input_ids": ids,
            "attention_mask": np.ones_like(ids),
            "token_type_ids": np.zeros_like(ids),
        }
        found = self._model.run(None, {name: given[name] for name in self._takes})[0][0].mean(0)
        vector: NDArray[np.float32] = (found / np.linalg.norm(found)).astype(np.float32)
        return vector


def open_encoder(model: str, tell: Callable[[str], None] = lambda _: None) -> Encoder:
    """The model called ``model``: a folder, or a name at huggingface.co; ``tell`` hears that it is fetched.

    Raises:
        Malformed: there is none, in one line.
    """
    folder = Path(model).expanduser()
    if folder.is_dir():
        weights = next((it for it in WEIGHTS if (folder / it).is_file()), None)
        if weights is None or not (folder / WORDS).is_file():
            raise Malformed(f"the folder lacks {WORDS} or {WEIGHTS[0]}")
        return Encoder(folder, weights)
    if not _NAME.fullmatch(model):
        raise Malformed("no folder, and no name like Xenova/all-MiniLM-L6-v2")
    return Encoder(_fetched(model, tell), WEIGHTS[0])


def _fetched(name: str, tell: Callable[[str], None]) -> Path:
    """The folder of the model called ``name``, on this machine from the first time on."""
    os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
    try:
        from huggingface_hub import hf_hub_download
        from huggingface_hub.utils import logging
        from huggingface_hub.utils.tqdm import disable_progress_bars
    except ImportError:
        raise Malformed("the extra meaning is not installed: main.py doctor says how") from None
    disable_progress_bars()
    logging.set_verbosity_error()
    found = ""
    for file in (WORDS, WEIGHTS[0]):
        try:
            found = hf_hub_download(name, file, local_files_only=True)
        except OSError:
            hub = _hub_with(name, file)
            tell(f"fetching {name} from {hub}, once")
            try:
                found = hf_hub_download(name, file)
            except (
                Exception
            ) as error:  # Those of its HTTP library among them, which differ by version.
                why = f"its download from {hub} broke off ({type(error).__name__}): search again"
                raise Malformed(why) from None
    return Path(found).parents[1]


def _hub_with(name: str, file: str) -> str:
    """The hub, if it has ``file``: it is asked once, where the download would try for half a minute."""
    from huggingface_hub import constants, errors, get_hf_file_metadata, hf_hub_url

    hub: str = constants.ENDPOINT.partition("://")[2]
    try:
        get_hf_file_metadata(hf_hub_url(name, file), timeout=ANSWERS_S)
    except (errors.RepositoryNotFoundError, errors.EntryNotFoundError):
        raise Malformed(f"{hub} has no such model with a {file}") from None
    except Exception:  # As above.
        why = f"{hub} cannot be reached or refuses it; name a folder that has its files"
        raise Malformed(why) from None
    return hub
