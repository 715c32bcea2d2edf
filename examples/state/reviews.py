from waystation import Client, Packet

PAGE, MAX_COMMENTS = 500, 50  # these keep a settlement and the state below their limits
PATIENCE = 3600  # seconds


def review(commit: str, path: str) -> list[str]:  # fetch the file and ask a model here
    return [f"{path} has no test in {commit}"] if path.endswith(".py") else []


def handle(packet: Packet) -> None:
    push = packet.state_json({"waiting": 0, "comments": []})
    if packet.kind in ("push", "more"):
        commit, paths = packet.json()["commit"], packet.json()["paths"]
        push["waiting"] += len(paths) if packet.kind == "push" else 0
        packet.then("", kind="deadline", timer="deadline", timer_in=PATIENCE)
        for number, path in enumerate(paths[:PAGE]):  # a repository for each file, so files run in parallel
            job = {"commit": commit, "path": path, "reply_to": packet.repo}
            packet.then(json=job, repo=f"{packet.repo}/{len(paths) - number}", kind="file", forget_idle=True)
        if paths[PAGE:]:
            packet.then(json={"commit": commit, "paths": paths[PAGE:]}, kind="more")
    elif packet.kind == "file":
        job = packet.json()
        packet.then(json=review(job["commit"], job["path"]), repo=job["reply_to"], kind="reviewed")
        return
    elif packet.kind == "reviewed" and packet.state:  # not after the deadline
        push["waiting"] -= 1
        push["comments"] = (push["comments"] + [text[:400] for text in packet.json()])[:MAX_COMMENTS]
    elif packet.kind != "deadline":
        return
    packet.set_state(json=push)
    if packet.kind == "deadline" or not push["waiting"]:
        packet.then(json={"push": packet.repo, **push}, repo="chat", kind="review")
        packet.cancel_timer("deadline")
        packet.set_state(None)


if __name__ == "__main__":
    Client().work("reviews", handle, concurrency=8)
