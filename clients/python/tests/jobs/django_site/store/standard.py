"""Tasks of `django.tasks` or its backport."""

import django
from asgiref.sync import sync_to_async
from django.contrib.contenttypes.models import ContentType
from django.db import connection
from holdfast import Permanent

if django.VERSION < (6,):
    from django_tasks import task
else:
    from django.tasks import task


@task
def add(*numbers, start=0):
    return sum(numbers, start)


@task(queue_name="bulk")
async def count_with_a_name_that_is_longer_than_the_kind_of_a_job_can_be():
    return await ContentType.objects.acount()


@task(takes_context=True)
def fail_until(context, attempt):
    if context.attempt < attempt:
        raise ConnectionError("not yet")
    return context.task_result.id


def note_failure(job, error, hook="own"):
    with connection.cursor() as cursor:
        cursor.execute("insert into failures values (%s, %s, %s)", [job.id, hook, error.code])


async def note_any_failure(job, error):
    await sync_to_async(note_failure)(job, error, "default")


@task(group=lambda tenant: tenant, expires_seconds=3600, on_failure=note_failure)
def export(tenant):
    raise Permanent("closed")
