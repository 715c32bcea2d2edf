from datetime import timedelta

from waystation import Client, Packet

PAYMENT_TIME = timedelta(minutes=30)


def handle(packet: Packet) -> None:
    order = packet.state_json({"status": "new"})
    match order["status"], packet.kind:
        case "new", "placed":
            order = {"status": "unpaid", "items": packet.json()}
            packet.then("", kind="timeout", timer="payment", timer_in=PAYMENT_TIME)
        case "unpaid", "paid":
            order["status"] = "paid"
            packet.cancel_timer("payment")
            packet.then(json={"order": packet.repo, "items": order["items"]}, repo="warehouse", kind="ship")
        case "unpaid", "timeout":
            order["status"] = "cancelled"
        case "cancelled", "paid":
            order["status"] = "refunded"
            packet.then(packet.repo, repo="payments", kind="refund")
        case _:
            return
    packet.set_state(json=order)


if __name__ == "__main__":
    Client().work("orders", handle)
