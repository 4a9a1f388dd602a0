"""A real 135-million-parameter LLM behind a real OpenAI-compatible server on loopback.

It writes fluent but uninformed text, so it tests the protocol and the validation but not answer
quality. Run as a program, it prints its address on the first line and serves until it is stopped.
"""

import json
import socket
import subprocess
import sys
import time
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
from numpy.typing import NDArray

NAME = "HuggingFaceTB/SmolLM2-135M-Instruct"
CONTEXT_TOKENS = 4_096


@contextmanager
def little_model() -> Generator[str]:
    """Run the server during the context, and yield its address once it listens."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    process = subprocess.Popen(
        [sys.executable, "-m", "tests.little_model", str(port)],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
    )
    try:
        assert process.stdout is not None
        address = process.stdout.readline().strip()
        assert address, "the model's server ended"
        yield address
    finally:
        process.kill()
        process.communicate()


def main() -> None:
    """Serve the model."""
    import xllamacpp

    wanted = xllamacpp.CommonParams()
    wanted.n_ctx, wanted.n_parallel, wanted.warmup = CONTEXT_TOKENS, 1, False
    wanted.hostnames, wanted.port = ["127.0.0.1"], int(sys.argv[1])
    wanted.cpuparams.n_threads = wanted.cpuparams_batch.n_threads = 1
    with TemporaryDirectory() as directory:
        wanted.model.path = str(Path(directory) / "model.gguf")
        write_weights(Path(wanted.model.path))
        server = xllamacpp.Server(wanted)
    sys.stdout.write(f"{server.listening_address}\n")
    sys.stdout.flush()
    while True:
        time.sleep(60)


# --- conversion from the hub's format to the server's ---------------------------------------------


def write_weights(path: Path) -> None:
    """Write the model to ``path`` with 8-bit quantisation."""
    import gguf
    from huggingface_hub import hf_hub_download

    config, words, about = (
        json.loads(Path(hf_hub_download(NAME, it)).read_bytes())
        for it in ("config.json", "tokenizer.json", "tokenizer_config.json")
    )
    heads = {"q_proj": config["num_attention_heads"], "k_proj": config["num_key_value_heads"]}
    layers = config["num_hidden_layers"]
    out = gguf.GGUFWriter(path, "llama")
    out.add_context_length(config["max_position_embeddings"])
    out.add_embedding_length(config["hidden_size"])
    out.add_block_count(layers)
    out.add_feed_forward_length(config["intermediate_size"])
    out.add_head_count(heads["q_proj"])
    out.add_head_count_kv(heads["k_proj"])
    out.add_layer_norm_rms_eps(config["rms_norm_eps"])
    out.add_rope_freq_base(config["rope_theta"])
    out.add_tokenizer_model("gpt2")
    out.add_tokenizer_pre("smollm")
    out.add_token_list(sorted(words["model"]["vocab"], key=words["model"]["vocab"].__getitem__))
    special = {it["id"] for it in words["added_tokens"] if it["special"]}
    types = gguf.TokenType
    out.add_token_types(
        [types.CONTROL if it in special else types.NORMAL for it in range(config["vocab_size"])]
    )
    out.add_token_merges(words["model"]["merges"])
    out.add_bos_token_id(config["bos_token_id"])
    out.add_eos_token_id(config["eos_token_id"])
    out.add_chat_template(about["chat_template"])
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, layers)
    for name, tensor in _tensors(Path(hf_hub_download(NAME, "model.safetensors"))):
        for part, count in heads.items():
            if part in name:  # The server interleaves each head's rotary halves.
                halves = tensor.reshape(count, 2, -1, tensor.shape[1])
                tensor = halves.swapaxes(1, 2).reshape(tensor.shape)
        kind = gguf.GGMLQuantizationType.F32
        if tensor.ndim > 1:
            kind = gguf.GGMLQuantizationType.Q8_0
            tensor = gguf.quants.quantize(tensor, kind)
        out.add_tensor(names.get_name(name, (".weight",)), tensor, raw_dtype=kind)
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()


def _tensors(path: Path) -> Iterator[tuple[str, NDArray[np.float32]]]:
    """Yield each tensor with its name. They are stored as the upper halves of 32-bit floats."""
    data = path.read_bytes()
    begin = 8 + int.from_bytes(data[:8], "little")
    for name, it in json.loads(data[8:begin]).items():
        if name != "__metadata__":
            start, end = it["data_offsets"]
            halves = np.frombuffer(data, np.uint16, (end - start) // 2, begin + start)
            yield name, (halves.astype(np.uint32) << 16).view(np.float32).reshape(it["shape"])


if __name__ == "__main__":
    main()
