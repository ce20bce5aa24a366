"""The protocol's messages, in a private pool so that an application can generate its own `flotilla.v1`."""

import base64
from typing import Any

from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, empty_pb2, message_factory
from google.protobuf.unknown_fields import UnknownFieldSet

from ._descriptors import ENCODED

# The number of the field `details` in google.rpc.Status.
_STATUS_DETAILS = 3

_pool = descriptor_pool.DescriptorPool()
for _file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(ENCODED)).file:
    _pool.AddSerializedFile(_file.SerializeToString())


def _message(name: str) -> Any:
    # protobuf 4.22 replaced GetPrototype.
    factory: Any = message_factory
    make = getattr(factory, "GetMessageClass", None) or factory.MessageFactory(_pool).GetPrototype
    return make(_pool.FindMessageTypeByName(f"flotilla.v1.{name}"))


Request = _message("Request")
Response = _message("Response")
Error = _message("Error")
WatchRequest = _message("WatchRequest")
WatchResponse = _message("WatchResponse")


def enum_name(enum: str, number: int) -> str:
    """Empty for a value of a newer release."""
    value = _pool.FindEnumTypeByName(f"flotilla.v1.{enum}").values_by_number.get(number)
    return value.name if value else ""


def error_in(status: bytes) -> Any:
    """The Error in an encoded google.rpc.Status, or an empty one."""
    error = Error()
    for field in UnknownFieldSet(empty_pb2.Empty.FromString(status)):
        if field.field_number == _STATUS_DETAILS:
            any_pb2.Any.FromString(field.data).Unpack(error)
    return error
