"""Rules about any text: encoding, blanks, words that stand for unfinished work."""
import re

from tree import SOURCES, Finding

TEXTS = SOURCES + (".in", ".json", ".yaml", ".yml", ".md", ".cmake", "CMakeLists.txt", "Dockerfile", ".dockerignore",
                   ".clang-format", ".clang-tidy", ".editorconfig", ".gitignore", ".ci/run", "LICENSE")
# The pattern is written so that this file does not match itself.
UNFINISHED = re.compile(
    r"\b([T]ODO|[F]IXME|[X]XX|[H]ACK)\b|\b(?i:[s]tub(?:s|bed)?|[u]nimplemented|[n]ot implemented)\b")


def is_text(tree, path):
    return path.endswith(TEXTS) or tree.text(path).startswith("#!")


def clean_whitespace(tree):
    for path in filter(lambda path: is_text(tree, path), tree.paths):
        for line, text in tree.lines(path):
            if text != text.rstrip():
                yield Finding(path, line, "trailing-blank", "the line ends with a blank")
            if "\t" in text:
                yield Finding(path, line, "tab", "tabs are not used; write blanks, or \\t in a literal")
        if tree.text(path) and not tree.text(path).endswith("\n"):
            yield Finding(path, len(tree.text(path).splitlines()), "last-line", "no line feed at the end of the file")


def finished(tree):
    for path in tree.paths:
        if path.endswith(".md"):
            continue
        for line, text in tree.lines(path):
            match = UNFINISHED.search(text)
            if match:
                yield Finding(path, line, "unfinished", f'"{match.group()}"')


def encoded_in_utf8(tree):
    """The other rules see any other file as empty."""
    for path in tree.having(TEXTS):
        if not tree.text(path) and (tree.root / path).stat().st_size:
            yield Finding(path, 1, "encoding", "the file is not valid UTF-8")


RULES = [clean_whitespace, finished, encoded_in_utf8]
