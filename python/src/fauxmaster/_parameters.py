"""The parameters of a policy, which a study can vary as `policy.NAME`."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Mapping
from typing import Any

from ._hooks import Policy, is_class_policy


def parameter_names(policy: Any) -> list[str]:
    """Return the arguments with a default value and, for a class or an instance, the attributes with data."""
    if not is_class_policy(policy):
        return _optional_arguments(policy)
    attributes = {
        name
        for name, value in inspect.getmembers_static(policy)
        if not name.startswith("_") and not callable(value) and not hasattr(value, "__get__")
    }
    if isinstance(policy, Policy):
        # `__init__` has run already, and may have derived other attributes from its arguments.
        return sorted(attributes - inspect.signature(type(policy)).parameters.keys())
    return sorted({*attributes, *_optional_arguments(policy)})


def with_parameters(policy: Any, values: Mapping[str, Any]) -> Any:
    """Return a policy with these parameters. An instance is changed in place."""
    if not values:
        return policy
    if not is_class_policy(policy):
        return functools.update_wrapper(functools.partial(policy, **values), policy)

    arguments = _optional_arguments(policy) if isinstance(policy, type) else []
    attributes = {name: value for name, value in values.items() if name not in arguments}
    if isinstance(policy, type):
        # In a subclass, `__init__` sees the new attributes.
        subclass = type(policy.__name__, (policy,), dict(attributes))
        policy = subclass(**{name: values[name] for name in arguments if name in values})
    vars(policy).update(attributes)
    return policy


def _optional_arguments(function: Any) -> list[str]:
    try:
        parameters = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        return []
    return [parameter.name for parameter in parameters if parameter.default is not parameter.empty]
