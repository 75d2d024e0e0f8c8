# SPDX-License-Identifier: MIT
"""Uses llama-server through the openai client, which sends no key.

chats.py PORT turns SEED     holds interleaved chats, and prints their counts of prompt tokens as JSON
chats.py PORT stream LENGTH  prints the name of the server when its reply begins, and the reply's length at its end
"""

import collections
import functools
import json
import random
import sys

import openai

CHATS = 24
TURNS = 6

# A retry would hide a failed request.
client = openai.OpenAI(base_url=f"http://127.0.0.1:{sys.argv[1]}/v1", api_key="unused", max_retries=0)
complete = functools.partial(client.chat.completions.create, model="tiny", temperature=0)


def chat(generator):
    """Yields the server of each turn, the prompt tokens that it has processed, and those that were new."""
    messages = [{"role": "system", "content": "Answer."}]
    question = generator.randbytes(150).hex()
    known_tokens = 0
    for _ in range(TURNS):
        messages.append({"role": "user", "content": question})
        reply = complete(messages=messages, max_tokens=5)
        messages.append({"role": "assistant", "content": reply.choices[0].message.content})
        prompt_tokens = reply.usage.prompt_tokens
        cached_tokens = reply.usage.prompt_tokens_details.cached_tokens
        # Even in the first turn, a server may know the system prompt from another chat.
        yield reply.model, prompt_tokens - cached_tokens, prompt_tokens - max(known_tokens, cached_tokens)
        known_tokens = reply.usage.total_tokens
        question = generator.randbytes(15).hex()


def turns(seed):
    client.models.list()
    generator = random.Random(seed)
    schedule = [chat(generator) for _ in range(CHATS)] * TURNS
    generator.shuffle(schedule)
    servers, processed, necessary = zip(*map(next, schedule))
    counts = {"requests": collections.Counter(servers), "processed": sum(processed), "necessary": sum(necessary)}
    print(json.dumps(counts))


def stream(length):
    chunks = complete(messages=[{"role": "user", "content": "Go on."}], max_tokens=length, stream=True)
    first = next(chunks)
    print("server", first.model, flush=True)
    choices = [chunk.choices[0] for chunk in (first, *chunks)]
    text = "".join(choice.delta.content or "" for choice in choices)
    print("received", len(text), choices[-1].finish_reason, flush=True)


{"turns": turns, "stream": stream}[sys.argv[2]](int(sys.argv[3]))
