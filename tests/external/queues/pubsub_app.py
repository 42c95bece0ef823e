"""A publisher, and a plain subscriber without a loop that reconnects. For workload.py, each message is a job.

pubsub_app.py url|host ROLE, where the first word says how the clients of redis-py are made.
"""

import sys

from application import connect, produce, record

KIND, ROLE = sys.argv[1:]
CHANNEL = f"numbers-{KIND}"


def listen() -> None:
    client = connect(by_url=KIND == "url")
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
    if ROLE == "produce":
        publisher = connect(by_url=KIND == "url")
        produce(lambda number: publisher.publish(CHANNEL, number))
    else:
        listen()
