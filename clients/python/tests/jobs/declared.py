"""A declared task and its implementation, which a child process imports."""

from uuid import UUID

from holdfast import Client, Permanent


@Client().task(queue="q")
def describe(id: UUID, language: str = "en") -> str: ...


def implementation(id, language):
    if not id.int:
        raise Permanent("nil")
    return f"{type(id).__name__} in {language}"
