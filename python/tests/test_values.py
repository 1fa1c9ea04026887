"""A task gets the floats and the Pydantic models that it was given, and its caller gets those that it returned."""

import re
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from typing import Any
from uuid import uuid4

import pydantic
import pytest
from django_versions import Shop

import awa
import awa.testing

FLOATS = [1e15, 1e16, 1e22, -6.022e23, 1.7976931348623157e308, 5e-324, 1e-7, -0.0, 0.0, -0.01, 10**22, '1e+22 \\" -0.0']


class Home(pydantic.BaseModel, frozen=True):
    city: str = "Bath"
    zip: str | None = pydantic.Field(None, alias="zipCode")


@dataclass
class Move:
    to: Home


class Change(pydantic.BaseModel, extra="forbid"):
    name: str | None = None
    email: str | None = None
    id: str = pydantic.Field(default_factory=lambda: uuid4().hex)
    home: Home = Home()
    earlier: list[Home] = []
    by_year: dict[int, Home] = {}
    others: frozenset[Home] = frozenset()
    move: Move | None = None


class Sparse(pydantic.BaseModel, extra="allow"):
    name: str | None = None
    email: str | None = None

    @pydantic.model_serializer(mode="wrap")
    def without_nulls(self, dump):
        return {name: value for name, value in dump(self).items() if value is not None}

    @cached_property
    def itself(self):
        return self


class Session(pydantic.BaseModel):
    _tenant: str = "public"


@pytest.fixture
def deliver(connection, queue):
    def deliver(hint, value):
        received = []

        def keep(value):
            received.append(value)

        keep.__annotations__ = {"value": hint}
        with awa.testing.capture() as jobs:
            awa.task(kind="keep", queue=queue)(keep).enqueue(connection, value)
            jobs.run(connection)
        return received[0]

    return deliver


def echo_of(hint):
    def echo(value):
        return value

    echo.__annotations__ = {"value": hint, "return": hint}
    return awa.task(kind="echo")(echo)


@pytest.mark.parametrize("hint", [Any, list[int | float | str], pydantic.RootModel[list[Any]]])
def test_floats_stay_floats(deliver, hint):
    value = hint(FLOATS) if hasattr(hint, "model_fields") else FLOATS
    assert repr(deliver(hint, value)) == repr(value)


def test_floats_survive_metadata_a_retry_and_a_result(app, connection):
    app.define("""
@task
def measure(values):
    attempt = awa.current_attempt()
    if attempt.number == 1:
        raise awa.RetryAfter(timedelta(0))
    return [values, attempt.metadata["values"]]
""")
    given = {"values": FLOATS}
    handle = awa.track(connection, awa.Job(app.queue, "measure", given, metadata=given))
    app.start()
    assert repr(awa.result(connection, handle, wait=timedelta(minutes=2)).value) == repr([FLOATS, FLOATS])


def test_a_django_task_keeps_its_floats(tmp_path, queue):
    tasks = "from django_tasks import task\n@task(queue_name='QUEUE')\ndef echo(value, *rest): return [value, *rest]"
    ended = Shop(tmp_path, queue).write(tasks).run(f"""
result = echo.enqueue(1e22, *{FLOATS})
work(result)
assert repr(result.return_value) == repr(echo.get_result(result.id).args) == repr([1e22, *{FLOATS}])
""")
    assert "differs" not in ended.stderr


def test_the_set_fields_of_every_model_survive(deliver):
    home = Home(zipCode=None)
    change = Change(email=None, by_year={2020: home, 9: Home()}, others={home, Home(city="Rye")}, move=Move(home))
    change.earlier.append(Home(city="Ely"))
    [received] = deliver(list[Change | None], [change])
    assert received == change
    assert received.model_fields_set == {"email", "by_year", "others", "move"}
    nested = [received.home, *received.earlier, received.by_year[2020], received.by_year[9], received.move.to]
    assert [it.model_fields_set for it in nested] == [set(), {"city"}, {"zip"}, set(), {"zip"}]
    assert {it.city: it.model_fields_set for it in received.others} == {"Bath": {"zip"}, "Rye": {"city"}}


@pytest.mark.parametrize("model", [pydantic.RootModel[list[Home]]([Home(city="Ely")]), pydantic.RootModel[dict[str, Home]]({"a": Home()})])
def test_a_root_model_keeps_the_set_fields(deliver, model):
    assert deliver(type(model), model).model_dump(exclude_unset=True) == model.model_dump(exclude_unset=True)


def test_a_set_field_survives_a_serializer_that_omits_it(deliver):
    received = deliver(Sparse, Sparse(email=None, note="x").itself)
    assert (received.model_fields_set, received.model_extra) == ({"email", "note"}, {"note": "x"})


def test_a_model_is_stored_as_its_fields(connection, queue):
    echo = echo_of(Home).using(queue=queue)
    assert echo.job(Home(city="Ely", zipCode="1")).args == {"value": {"city": "Ely", "zipCode": "1"}}
    partial = {"city": "Ely", "zipCode": None, "$awa.fields_set": {".": ["city"]}}
    assert echo.job(Home(city="Ely")).args == {"value": partial}
    with awa.testing.capture() as jobs:
        awa.enqueue(connection, queue, "echo", {"value": {"city": "Ely"}})
        assert [attempt.result for attempt in jobs.run(connection)] == [partial]


def test_a_result_keeps_the_set_fields(app, connection):
    app.define("""
import pydantic

class Home(pydantic.BaseModel):
    city: str = "Bath"
    zipCode: str | None = None

@task
def find() -> Home:
    return Home(city="Ely")
""")
    handle = awa.track(connection, awa.Job(app.queue, "find"))
    app.start()
    assert echo_of(Home).result(connection, handle, wait=timedelta(minutes=2)).value.model_fields_set == {"city"}


def test_what_would_change_is_rejected():
    session = Session()
    session._tenant = "acme"
    for hint, value, message in [
        (Session, session, "value._tenant does not survive"),
        (Sparse, Sparse(**{"$awa.fields_set": 1}), "whose name is reserved"),
        (float, 2**60 + 1, "value must be float, not int"),
        (float, 10**400, "value must be float, not int"),
    ]:
        with pytest.raises(awa.InvalidArgument, match=re.escape(message)):
            echo_of(hint).job(value)
