"""Tasks of `django.tasks` or its backport."""

import django
from django.contrib.contenttypes.models import ContentType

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
