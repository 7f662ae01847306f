"""Tests a section of docs/guides/recipes.md."""

import contextlib
import io
import json
import re
import sqlite3

from fixture import Model, blocks, equal, load, serve

(create_table,) = re.findall(r"# (CREATE VIRTUAL TABLE .*)", blocks("python")[0])
with contextlib.closing(sqlite3.connect("docs.db")) as db, db:
    db.execute(create_table)
    articles = [("Returns", "https://help.example.com/returns", "You can return an order for 30 days.")]
    articles += [(f"Manual {i}", f"https://help.example.com/{i}", "kettle " * 2000) for i in range(5)]
    db.executemany("INSERT INTO docs VALUES (?, ?, ?)", articles)

model = Model()


def search(query: str) -> list[str]:
    """Runs the page's program with a model that repeats what it has found, and returns the titles."""
    model.scripts["How long"] = [[("client__search_docs", {"query": query})]]
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        load()
    return [hit["title"] for hit in json.loads(printed.getvalue())]


with serve(model, [{"name": "agent", "model": "m", "client_tools": True}], {}, "acme", []):
    equal(search("return period"), ["Returns"])
    equal(search('"return NOT (order'), ["Returns"])  # the syntax of FTS5 has no effect
    equal(search(""), [])
    equal(len(search("kettle")), 2)  # a third would exceed the limit of a result
