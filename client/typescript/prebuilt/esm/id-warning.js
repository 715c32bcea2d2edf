const INTERVAL_MS = 60_000;
/** Warns, at most once a minute, that a packet was dropped because its id was used before. */
export class IdWarning {
    nextAt = 0;
    check({ repo, id, contentDiffers, withdrawn }) {
        if (!contentDiffers || withdrawn?.startsWith("erased") || performance.now() < this.nextAt)
            return; // an erased packet has no checksum to compare
        this.nextAt = performance.now() + INTERVAL_MS;
        console.warn(`waystation: a packet of ${repo} was not stored, because its id ${JSON.stringify(id)} was already used for other content or another kind. ` +
            "An id counts for the whole repository: give each packet its own, for example by putting the kind into it. This is logged at most once a minute");
    }
}
