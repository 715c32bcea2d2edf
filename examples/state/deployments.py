from datetime import timedelta

from waystation import Client, Packet

APPROVAL_TIME = timedelta(weeks=1)
REGIONS = ["eu", "us", "asia"]


def roll_out(version: str, region: str) -> None:  # it must be safe to repeat
    print("deploying", version, "in", region)


def handle(packet: Packet) -> None:
    waiting = packet.state.decode()  # the version that waits for approval
    if packet.kind == "requested":  # a newer request replaces both the version and the timer
        packet.set_state(packet.text)
        packet.then("", kind="expired", timer="approval", timer_in=APPROVAL_TIME)
    elif packet.kind == "approved" and waiting and packet.text == waiting:
        for step in range(int(packet.checkpoint or 0), len(REGIONS)):
            roll_out(waiting, REGIONS[step])
            packet.save_checkpoint(str(step + 1))
        packet.cancel_timer("approval")
        packet.set_state(None)
        packet.then(f"{waiting} is live", repo="chat", kind="message")
    elif packet.kind == "expired":
        packet.set_state(None)
        packet.then(f"nobody approved {waiting}", repo="chat", kind="message")


if __name__ == "__main__":
    Client().work("deployments", handle)
