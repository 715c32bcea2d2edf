from waystation import Client, Packet


def review(text: str) -> list[str]:  # ask a model here
    return [line for line in text.splitlines() if "TODO" in line]


def handle(packet: Packet) -> None:
    if packet.kind == "file":  # each file has its own repository, so files run in parallel
        job = packet.json()
        answer = {"push": job["push"], "path": job["path"], "comments": review(job["text"])}
        packet.then(json=answer, repo=job["reply_to"], kind="reviewed")
        return
    pushes = packet.state_json({})  # the unfinished pushes of this repository
    if packet.kind == "push":
        push, files = packet.key, packet.json()["files"]
        pushes[push] = {"commit": packet.json()["commit"], "files": len(files), "comments": {}}
        for path, text in files.items():
            job = {"push": push, "path": path, "text": text, "reply_to": packet.repo}
            packet.then(json=job, repo=f"{packet.repo}/{path}", kind="file", forget_idle=True)
    elif packet.kind == "reviewed":
        answer = packet.json()
        pushes[push := answer["push"]]["comments"][answer["path"]] = answer["comments"]
    else:
        return
    if len(pushes[push]["comments"]) == pushes[push]["files"]:
        packet.then(json=pushes.pop(push), kind="review")
    packet.set_state(json=pushes or None)


if __name__ == "__main__":
    Client().work("reviews", handle, existing_group=True, concurrency=8)
