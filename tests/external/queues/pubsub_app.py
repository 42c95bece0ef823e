"""A publisher, and a plain subscriber without a loop that reconnects. For workload.py, each message is a job."""

import sys

from application import connect, produce, record

CHANNEL = "numbers"


def listen() -> None:
    client = connect()
    subscription = client.pubsub()
    subscription.subscribe(CHANNEL)
    previous = -1
    for message in subscription.listen():
        if message["type"] == "subscribe":
            record("ready")
            continue
        number = int(message["data"])
        if number < previous:
            record("error", f"message {number} came after {previous}")
        record("done", number)
        previous = number


if __name__ == "__main__":
    if sys.argv[1] == "produce":
        publisher = connect()
        produce(lambda number: publisher.publish(CHANNEL, number))
    else:
        listen()
