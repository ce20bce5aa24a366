"""Reads a cluster's state over open gRPC connections. A poll with the CLI would start a process each time."""

import json
from pathlib import Path

import grpc

from harness import Failure
from rpc import controller_pb2, hosts_pb2, status_pb2

# A paused node delays a poll by this many seconds.
TIMEOUT = 2
SERVING = b"\x08\x01"


class Probe:
    def __init__(self, cluster):
        self.cluster, self.channels, self.controller = cluster, {}, None

    def connect(self, address):
        # A shared pool would carry a failed channel's reconnection delay over to its replacement.
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        if not (certs := self.cluster.client_environment.get("FLOTILLA_CERTS_DIR")):
            return grpc.insecure_channel(address, options)
        pems = [Path(certs, name).read_bytes() for name in ("ca.crt", "client.admin.key", "client.admin.crt")]
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(*pems), options)

    def call(self, address, method, request=b""):
        channel = self.channels.pop(address, None) or self.connect(address)
        try:
            response = channel.unary_unary(method)(request, timeout=TIMEOUT)
        except grpc.RpcError as error:
            channel.close()
            raise Failure(f"{method} at {address}: {error.details()}") from None
        self.channels[address] = channel
        return response

    def status(self, address, **fields):
        """None if the node does not respond."""
        request = status_pb2.NodeStatusRequest(**fields).SerializeToString()
        try:
            return status_pb2.NodeStatus.FromString(self.call(address, "/flotilla.v1.Status/Node", request))
        except Failure:
            return None

    def statuses(self, addresses, **fields):
        return filter(None, (self.status(address, **fields) for address in addresses))

    def leader(self, addresses):
        for address in addresses:
            if (status := self.status(address, brief=True)) and status.role == status_pb2.ROLE_LEADER:
                return address
        return None

    def call_controller(self, method, request=b""):
        def candidates():
            yield self.controller
            for status in self.statuses(self.cluster.endpoints.split(","), brief=True):
                yield status.leader_address

        failure = Failure("the controller has no leader")
        for self.controller in filter(None, candidates()):
            try:
                return self.call(self.controller, f"/flotilla.v1.{method}", request)
            except Failure as error:
                failure = error
        raise failure

    def config(self):
        return controller_pb2.ConfigResponse.FromString(self.call_controller("Controller/Query")).config

    def hosts(self):
        request = hosts_pb2.HostsDocument(json="{}").SerializeToString()
        listing = json.loads(hosts_pb2.HostsDocument.FromString(self.call_controller("Hosts/List", request)).json)
        return listing or {}

    def change_hosts(self, name):
        """Submits a change without arguments, such as "pause"."""
        request = hosts_pb2.HostsDocument(json=json.dumps({name: {}})).SerializeToString()
        self.call_controller("Hosts/Change", request)

    def is_ready(self, address):
        return self.call(address, "/grpc.health.v1.Health/Check") == SERVING
