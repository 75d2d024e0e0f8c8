# SPDX-License-Identifier: MIT
"""tiny_model.py FILE - writes a model for llama-server that continues every text with the letter x, without an end."""

import sys

import numpy
from gguf import GGUFWriter, TokenType

WIDTH = 32
# Each byte of a prompt becomes one token.
VOCABULARY = {
    "<unk>": TokenType.UNKNOWN,
    "<s>": TokenType.CONTROL,
    "</s>": TokenType.CONTROL,
    **{f"<0x{byte:02X}>": TokenType.BYTE for byte in range(256)},
    "x": TokenType.NORMAL,
}


def tensors():
    """All tokens have the same embedding, the only layer adds nothing to it, and the output favors the last token."""
    yield "token_embd", numpy.ones((len(VOCABULARY), WIDTH))
    for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_up", "ffn_gate", "ffn_down":
        yield f"blk.0.{name}", numpy.zeros((WIDTH, WIDTH))
    for name in "blk.0.attn_norm", "blk.0.ffn_norm", "output_norm":
        yield name, numpy.ones(WIDTH)
    output = numpy.zeros((len(VOCABULARY), WIDTH))
    output[-1] = 1
    yield "output", output


writer = GGUFWriter(sys.argv[1], "llama")
writer.add_tokenizer_model("llama")
writer.add_token_list(list(VOCABULARY))
writer.add_token_types(list(VOCABULARY.values()))
writer.add_context_length(8192)
writer.add_block_count(1)
writer.add_head_count(1)
writer.add_embedding_length(WIDTH)
writer.add_feed_forward_length(WIDTH)
writer.add_layer_norm_rms_eps(1e-6)
for name, values in tensors():
    writer.add_tensor(f"{name}.weight", values.astype(numpy.float32))
writer.write_header_to_file()
writer.write_kv_data_to_file()
writer.write_tensors_to_file()
writer.close()
