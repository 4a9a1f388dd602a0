"""Local text embedding model for runbook search. It requires the optional package extra ``meaning``.

The model is loaded from a directory, or downloaded once from huggingface.co. Later searches use no network.
"""

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from engine.core.codec import Malformed
from engine.core.installation import COMMAND

if TYPE_CHECKING:
    from numpy.typing import NDArray

WEIGHTS = ("onnx/model_quantized.onnx", "model_quantized.onnx", "onnx/model.onnx", "model.onnx")
"""Possible paths of the weights in a model's directory. The small 8-bit files are preferred."""
TOKENIZER_FILE = "tokenizer.json"
MAX_TOKENS = 256
"""Maximum number of tokens per text. all-MiniLM-L6-v2 was not trained on longer inputs."""
MAX_CHARACTERS = 8_000
MAX_MODEL_BYTES = 1 << 30
"""Maximum size of a model file.

A larger model would take memory from the services on the same host.
"""
HUB_TIMEOUT_S = 10.0
_NAME = re.compile(r"[\w-][\w.-]{0,95}/[\w-][\w.-]{0,95}")


class OnnxEmbedder:
    """A text embedding model that runs on ONNX Runtime."""

    def __init__(self, directory: Path, weights: str) -> None:
        """Load the embedding model from the given directory.

        Raises:
            Malformed: The optional packages are not installed, or the files are not an embedding model.
        """
        # onnxruntime reads this at import; without it, it queues usage events for upload.
        os.environ["ORT_DISABLE_TELEMETRY"] = "1"
        try:
            import onnxruntime
            from tokenizers import Tokenizer, Truncation
        except ImportError:
            raise Malformed(
                f"the optional extra 'meaning' is not installed; run {COMMAND} doctor for "
                "instructions"
            ) from None
        for file in (directory / weights, directory / TOKENIZER_FILE):
            if file.stat().st_size > MAX_MODEL_BYTES:
                raise Malformed(f"{file.name} is larger than {MAX_MODEL_BYTES >> 30} GiB")
        options: Any = onnxruntime.SessionOptions()
        # Leave the other cores to the monitored services.
        options.intra_op_num_threads = options.inter_op_num_threads = 1
        options.log_severity_level = 4
        try:
            tokenizer = Tokenizer.from_file(str(directory / TOKENIZER_FILE))
            tokenizer.padding = None
            tokenizer.truncation = Truncation(max_length=MAX_TOKENS)
            self._words = tokenizer.compile()
            self._model: Any = onnxruntime.InferenceSession(
                str(directory / weights), options, providers=["CPUExecutionProvider"]
            )
            self._takes = {it.name for it in self._model.get_inputs()}
            self.vector("")
        except Exception as error:  # The two libraries' exceptions have no common base class.
            why = str(error).partition("\n")[0][:200]
            raise Malformed(f"not a text embedding model: {why}") from None

    def vector(self, text: str) -> NDArray[np.float32]:
        """Return the embedding of ``text`` as a unit vector, so a dot product gives the similarity."""
        ids = np.array([self._words.encode(text[:MAX_CHARACTERS]).ids], np.int64)
        given = {
            "input_ids": ids,
            "attention_mask": np.ones_like(ids),
            "token_type_ids": np.zeros_like(ids),
        }
        found = self._model.run(None, {name: given[name] for name in self._takes})[0][0].mean(0)
        vector: NDArray[np.float32] = (found / np.linalg.norm(found)).astype(np.float32)
        return vector


def open_encoder(model: str, on_progress: Callable[[str], None] = lambda _: None) -> OnnxEmbedder:
    """Load an embedding model, given as a directory or as a model name on huggingface.co.

    A download is reported to the given progress callback.

    Raises:
        Malformed: The model cannot be loaded. The message is a single line.
    """
    directory = Path(model).expanduser()
    if directory.is_dir():
        weights = next((it for it in WEIGHTS if (directory / it).is_file()), None)
        if weights is None or not (directory / TOKENIZER_FILE).is_file():
            raise Malformed(f"the directory lacks {TOKENIZER_FILE} or {WEIGHTS[0]}")
        return OnnxEmbedder(directory, weights)
    if not _NAME.fullmatch(model):
        raise Malformed("neither a directory nor a model name such as Xenova/all-MiniLM-L6-v2")
    return OnnxEmbedder(_download_model(model, on_progress), WEIGHTS[0])


def _download_model(name: str, on_progress: Callable[[str], None]) -> Path:
    """Return the local directory of the model ``name``, downloading it on first use."""
    os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
    try:
        from huggingface_hub import hf_hub_download
        from huggingface_hub.utils import logging
        from huggingface_hub.utils.tqdm import disable_progress_bars
    except ImportError:
        raise Malformed(
            f"the optional extra 'meaning' is not installed; run {COMMAND} doctor for instructions"
        ) from None
    disable_progress_bars()
    logging.set_verbosity_error()
    found = ""
    for file in (TOKENIZER_FILE, WEIGHTS[0]):
        try:
            found = hf_hub_download(name, file, local_files_only=True)
        except OSError:
            hub = _check_hub_has_file(name, file)
            on_progress(f"downloading {name} from {hub} (first use only)")
            try:
                found = hf_hub_download(name, file)
            except Exception as error:  # Includes HTTP library errors, which vary by version.
                why = (
                    f"the download from {hub} was interrupted ({type(error).__name__}); "
                    "search again"
                )
                raise Malformed(why) from None
    return Path(found).parents[1]


def _check_hub_has_file(name: str, file: str) -> str:
    """Check that the model ``name`` on Hugging Face has ``file``, and return the hub's host name.

    This check makes a single request, whereas a failing download would retry for half a minute.
    """
    from huggingface_hub import constants, errors, get_hf_file_metadata, hf_hub_url

    hub: str = constants.ENDPOINT.partition("://")[2]
    try:
        get_hf_file_metadata(hf_hub_url(name, file), timeout=HUB_TIMEOUT_S)
    except errors.RepositoryNotFoundError, errors.EntryNotFoundError:
        raise Malformed(f"{hub} has no such model with a {file}") from None
    except Exception:  # Includes HTTP library errors, which vary by version.
        why = (
            f"{hub} is unreachable or denied access; give a directory that contains the "
            "model's files"
        )
        raise Malformed(why) from None
    return hub
