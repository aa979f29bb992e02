# rabbitmq: each host's client publishes to the broker there, with confirms. All messages are read through each broker, and left in the queue.
example=rabbitmq/rabbitmq.hcl
set=rabbitmq
more=4
client=python3-pika

client() {
  python3 -c '
import itertools, json, logging, sys, time
import pika

logging.disable(logging.CRITICAL)
ip, what, first = sys.argv[1], sys.argv[2], int(sys.argv[3])
user = json.load(open("/etc/supd/secrets/rabbitmq/definitions.json"))["users"][0]


def connected():
    c = pika.BlockingConnection(pika.ConnectionParameters(
        ip, 5672, "/", pika.PlainCredentials(user["name"], user["password"]), socket_timeout=5, blocked_connection_timeout=10, heartbeat=10))
    channel = c.channel()
    channel.confirm_delivery()
    return channel


if what == "setup":
    connected().queue_declare("numbers", durable=True, arguments={"x-queue-type": "quorum", "x-quorum-initial-group-size": 3})
elif what == "numbers":
    c = connected()
    c.basic_qos(prefetch_count=65535)  # fetch all together, because more would arrive while fetching one by one
    left = c.queue_declare("numbers", passive=True).method.message_count
    for method, _, body in c.consume("numbers", inactivity_timeout=10):
        if method is None:
            break
        print(body.decode())
        left -= 1
        if left <= 0:
            break
else:
    c = None
    for n in itertools.count(first):
        try:
            c = c or connected()
            c.basic_publish("", "numbers", str(n).encode(), pika.BasicProperties(delivery_mode=2), mandatory=True)
            print(n, flush=True)
        except Exception:
            c = None
        time.sleep(0.1)
' "$@"
}

setup() { client "$HERE" setup 0; }
writes() { client "$HERE" writes "$1"; }
numbers() { client "$2" numbers 0; }
