"""Runs the commands of examples/fastapi/README.md."""

from fixture import Model, blocks, equal, follow_readme

with follow_readme(Model()) as output:
    equal(output().count("Paying 2450 cents back to ann for order 7"), 1)
    # The backend's log shares the terminal, and can interrupt the streamed text between its words.
    rest = output()
    for word in blocks("text")[0].split():
        _, found, rest = rest.partition(word)
        assert found, f"the output lacks {word!r}"
