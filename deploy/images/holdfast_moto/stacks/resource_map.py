"""The resources of one version of a stack's template. moto asks this map for each reference, which deploys what is referred to first."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from moto.cloudformation import parsing
from moto.cloudformation.models import cloudformation_backends

from ..server import CallError, Scope, client_account
from . import template as templates
from .exports import Imports
from .moto_resources import MotoResource, Placeholder, queue_trigger
from .resource import Context, Properties, Resource, TemplateError, Transaction

log = logging.getLogger(__name__)

Deploy = Callable[[Context, Properties], Resource]
NESTED_STACK = "AWS::CloudFormation::Stack"
# The URL that a template can compose for a queue, as the CDK does for one that it imports.
AWS_QUEUE_URL = re.compile(r"https://sqs\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?/(\d{12})/([\w-]+(?:\.fifo)?)")


class ResourceFailure(Exception):
    """One resource could not be created or updated."""

    def __init__(self, logical_id: str, kind: str, is_new: bool, cause: Exception) -> None:
        self.logical_id, self.kind, self.is_new = logical_id, kind, is_new
        self.reason = f"{type(cause).__name__}: {cause}" if isinstance(cause, LookupError) else str(cause)
        super().__init__(f"{logical_id}: {self.reason}")


@dataclass
class Record:
    """A resource with what it was deployed from."""

    logical_id: str
    definition: dict[str, Any]
    properties: Properties
    stack_tags: dict[str, str]
    resource: Resource | MotoResource

    @property
    def model(self) -> Any:
        return self.resource.model if isinstance(self.resource, MotoResource) else self.resource


class StackResources(parsing.ResourceMap):
    def __init__(self, stack: Any, text: str, parameters: dict[str, Any], tags: dict[str, str], types: Mapping[str, Deploy]) -> None:
        """Checks a template and its parameters, and changes nothing."""
        self.text, self.template = text, templates.parse(text)
        self.parameters = templates.with_defaults(self.template, parameters)
        self.stack_name, self.stack_tags, self.types = stack.name, tags, types
        earlier = stack.resource_map if isinstance(stack.resource_map, StackResources) else None
        # moto has one account. On the server, a stack uses the one that its creator's key selects.
        self.scope: Scope = earlier.scope if earlier is not None else Scope(client_account.get() or stack.account_id, stack.region_name)
        self.backend = cloudformation_backends[stack.account_id][stack.region_name]
        # In the order of their deployment.
        self.records: dict[str, Record] = {}
        # Those of earlier templates, until their obsolete parts are removed.
        self.inherited: list[Record] = earlier.all_records() if earlier is not None else []
        self.restores = earlier is not None and not earlier.is_intact()
        self.imports = Imports(self.backend.exports)
        self.started: set[str] = set()
        self.skipped: set[str] = set()
        self.transaction: Transaction | None = None
        place = (stack.region_name, stack.account_id)
        super().__init__(stack.stack_id, stack.name, self.parameters, tags, *place, self.template, self.imports)
        self._parsed_resources["AWS::AccountId"] = self.scope.account
        self.load()

    def __getitem__(self, key: str) -> Any:
        if key not in self.template["Resources"]:
            return super().__getitem__(key)
        # Outside a deployment, a reference creates nothing. moto would create the queues of a deleted stack again to describe it.
        if self.transaction and key not in self.records and key not in self.skipped:
            self.deploy_one(key, self.transaction)
        return self.records[key].model if key in self.records else None

    def get(self, key: str, default: Any = None) -> Any:
        """Returns the resource of a `Fn::GetAtt`. One whose type moto lacks must not keep the others from being deployed."""
        definition = self.template["Resources"].get(key)
        if definition and self[key] is None and self.transaction and self.is_wanted(definition):
            return Placeholder(self.scope, key, definition["Type"])
        return super().get(key, default)

    def __iter__(self) -> Iterator[str]:
        return iter(list(self.records))

    def __len__(self) -> int:
        return len(self.records)

    def validate_outputs(self) -> None:
        """Leaves this to `outputs`, since moto knows only the attributes of its own types."""

    def build_resource_diff(self, other_template: dict[str, Any], parameters: dict[str, Any] | None = None) -> Any:
        return super().build_resource_diff(templates.plain(other_template), parameters)

    def all_records(self) -> list[Record]:
        return [*self.inherited, *self.records.values()]

    def is_intact(self) -> bool:
        """Returns whether the server still has every queue, topic and subscription."""
        try:
            return all(record.resource.exists() for record in self.records.values() if isinstance(record.resource, Resource))
        except CallError:
            return False

    def deploy(self, transaction: Transaction) -> None:
        if self.restores:
            log.warning("the server lacks some of a stack's resources, so all are deployed again: stack=%s", self.stack_name)
        self.transaction = transaction
        try:
            self.create(self.template)
        finally:
            self.transaction = None

    def deploy_one(self, logical_id: str, transaction: Transaction) -> None:
        definition = self.template["Resources"][logical_id]
        kind, steps_before = definition["Type"], None
        earlier = (old for old in reversed(self.inherited) if old.logical_id == logical_id and old.definition["Type"] == kind)
        previous = next(earlier, None)
        try:
            if not self.is_wanted(definition) or not (kind in self.types or parsing.resource_class_from_type(kind)):
                self.skipped.add(logical_id)
                return
            if logical_id in self.started:
                raise TemplateError("circular dependency between resources")
            self.started.add(logical_id)
            dependencies = definition.get("DependsOn", [])
            for dependency in [dependencies] if isinstance(dependencies, str) else dependencies:
                self[dependency]
            properties = self.resolve(definition.get("Properties") or {})
            steps_before = len(transaction.undo)
            claim = partial(self.claim, logical_id)
            context = Context(self.scope, self.backend.account_id, self.stack_name, logical_id, self.stack_tags, transaction, claim)
            resource = self.put(context, kind, properties, previous)
        except ResourceFailure:
            raise
        except Exception as error:
            # Even without a rollback, nothing is left of half a resource, which no record would lead to.
            if steps_before is not None:
                transaction.roll_back(steps_before)
            raise ResourceFailure(logical_id, kind, previous is None, error) from error
        self.records[logical_id] = Record(logical_id, definition, properties, self.stack_tags, resource)

    def put(self, context: Context, kind: str, properties: Properties, previous: Record | None) -> Resource | MotoResource:
        is_trigger = kind == "AWS::Lambda::EventSourceMapping" and ":sqs:" in str(properties.get("EventSourceArn"))
        if deploy := queue_trigger if is_trigger else self.types.get(kind):
            # A nested stack's template can change behind the same URL.
            may_skip = kind != NESTED_STACK and not self.restores
            if previous and may_skip and (previous.properties, previous.stack_tags) == (properties, self.stack_tags):
                return previous.resource
            resource = deploy(context, properties)
            resource.logical_resource_id, resource.cf_resource_type = context.logical_id, kind
            return resource
        if not previous or not isinstance(previous.resource, MotoResource):
            return MotoResource(context, self, kind, properties)
        if previous.resource.properties != properties:
            previous.resource.update(context, properties)
        return previous.resource

    def claim(self, logical_id: str, arn: str) -> None:
        """Lets a resource have a queue or topic unless another one has it. One that no stack has is taken over."""
        for stack in self.backend.stacks.values():
            if isinstance(stack.resource_map, StackResources):
                for record in stack.resource_map.all_records():
                    if arn in record.resource.parts and (stack.stack_id, record.logical_id) != (self.stack_id, logical_id):
                        raise TemplateError(f"{arn} already exists in stack {stack.name}, as {record.logical_id}")

    def is_wanted(self, definition: dict[str, Any]) -> bool:
        return "Condition" not in definition or bool(self.lazy_condition_map[definition["Condition"]])

    def resolve(self, value: Any) -> Any:
        return with_server_urls(parsing.clean_json(value, self))

    def outputs(self, warn: bool = False) -> list[dict[str, Any]]:
        """Resolves the outputs anew, so that a queue's URL suits the client that asks."""
        outputs = []
        for key, output in (self.template.get("Outputs") or {}).items():
            try:
                if self.is_wanted(output) and (value := self.resolve(output["Value"])) is not None:
                    export = self.resolve(output.get("Export", {}).get("Name"))
                    outputs.append({"OutputKey": key, "OutputValue": value, "Description": output.get("Description"), "ExportName": export})
            except Exception as error:
                if warn and isinstance(error, TemplateError):
                    raise
                # moto lacks many types and attributes, which is no reason to refuse the rest of a stack.
                if warn:
                    log.warning("an output is left out: stack=%s output=%s error=%r", self.stack_name, key, str(error))
        return outputs

    def remove_obsolete(self) -> None:
        """Removes the parts of earlier templates that this one does not have, dependents first."""
        kept = {key for record in self.records.values() for key in record.resource.parts}
        while self.inherited:
            old = self.inherited[-1]
            parts, successor = old.resource.parts, self.records.get(old.logical_id)
            policy = successor.definition.get("UpdateReplacePolicy") if successor else old.definition.get("DeletionPolicy")
            # A resource that stays can still lose parts, as a topic does one of its inline subscriptions.
            is_retained = str(self.resolve(policy)).startswith("Retain") and next(iter(parts), None) not in kept
            for key in reversed(parts):
                if key not in kept and not is_retained:
                    parts[key]()
                kept.add(key)
            self.inherited.pop()

    def delete(self) -> None:
        self.inherited, self.records = self.all_records(), {}
        self.remove_obsolete()


def with_server_urls(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: with_server_urls(item) for name, item in value.items()}
    if isinstance(value, list):
        return [with_server_urls(item) for item in value]
    return AWS_QUEUE_URL.sub(lambda url: Scope(url[2], url[1]).queue_url(url[3]), value) if isinstance(value, str) else value
