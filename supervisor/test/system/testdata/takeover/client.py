"""client.py SERVER writes numbers to a cluster until the file "stop" exists, and then checks that all confirmed ones are there."""
import base64
import itertools
import json
import os
import sys
import time
import urllib.request

import kazoo.client
import pika


class Etcd:
    def __init__(self, host):
        self.url = f"http://{host}:2379/v3/kv/"

    def call(self, verb, **fields):
        body = json.dumps({name: base64.b64encode(value.encode()).decode() for name, value in fields.items()})
        return json.load(urllib.request.urlopen(self.url + verb, body.encode(), timeout=2))

    def write(self, number):
        self.call("put", key=number)

    def read(self):
        return [base64.b64decode(pair["key"]) for pair in self.call("range", key="0", range_end="a")["kvs"]]


class ZooKeeper:
    def __init__(self, host):
        self.client = kazoo.client.KazooClient(host, connection_retry={"max_tries": 0})
        self.client.start(timeout=2)

    def write(self, number):
        self.client.create_async("/numbers/" + number, makepath=True).get(timeout=2)

    def read(self):
        self.client.sync("/numbers")
        return self.client.get_children("/numbers")


class RabbitMQ:
    def __init__(self, host):
        self.channel = pika.BlockingConnection(pika.ConnectionParameters(host, heartbeat=5, socket_timeout=2)).channel()
        self.channel.queue_declare("numbers", durable=True, arguments={"x-queue-type": "quorum"})
        self.channel.confirm_delivery()

    def write(self, number):
        self.channel.basic_publish("", "numbers", number, mandatory=True)

    def read(self):
        for method, _, body in self.channel.consume("numbers", inactivity_timeout=5):
            if method is None:
                return
            self.channel.basic_ack(method.delivery_tag)
            yield body


connect = {"etcd": Etcd, "zookeeper": ZooKeeper, "rabbitmq-server": RabbitMQ}[sys.argv[1]]
hosts = itertools.cycle(["10.77.0.1", "10.77.0.2", "10.77.0.3"])
server, confirmed = None, {}
for number in itertools.count():
    time.sleep(0.1)
    try:
        server = server or connect(next(hosts))
        server.write(str(number))
    except Exception as error:
        print(time.strftime("%T"), repr(error), file=sys.stderr)
        server = None
        continue
    confirmed[number] = time.monotonic()
    open("writing", "w").close()
    if os.path.exists("stop"):
        break

lost = confirmed.keys() - map(int, server.read())
pause = max(later - earlier for earlier, later in itertools.pairwise(confirmed.values()))
print(f"confirmed {len(confirmed)}, lost {len(lost)}, longest pause {pause:.1f}", flush=True)
