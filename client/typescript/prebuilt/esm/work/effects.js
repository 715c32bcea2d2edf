import { checkOptions, checkText } from "../check.js";
import { invalid } from "../errors.js";
import { checkRepo, isTimer, PACKET_OPTIONS, writePacket } from "../wire/packet.js";
import { Writer } from "../wire/writer.js";
const NEXT_OPTIONS = new Set(["repo", ...PACKET_OPTIONS.filter((name) => name !== "unordered")]);
const MAX_PACKETS = 1000;
const MAX_BYTES = 4 << 20;
/** The names that the cluster gives to timers contain a packet's id, so they may be longer than those of a sender. */
const MAX_CANCELLED_NAME = 1024;
/** The packets that a handler publishes and the timers that it cancels. They take effect when its packet is done. */
export class Effects {
    source;
    next = [];
    cancelledTimers = [];
    /** Whether a next packet continues the chain. A timer does not, because it starts at depth 0. */
    deepens = false;
    usesTimers = false;
    /** Is set if the cluster has not confirmed that it knows timers. The attempt then fails with this error. */
    unsupported;
    bytes = 0;
    constructor(source) {
        this.source = source;
    }
    add(content, options) {
        checkOptions(options, NEXT_OPTIONS);
        const target = this.targetOf(options.repo);
        const writer = new Writer();
        writePacket(writer, target, content, options);
        const count = this.next.length + 1;
        const bytes = this.bytes + writer.length;
        if (count > MAX_PACKETS || bytes > MAX_BYTES) {
            const limits = `at most ${MAX_PACKETS} and ${MAX_BYTES}`;
            throw invalid("next", `${count} packets of ${bytes} bytes, ${limits}: store large content elsewhere, and send a reference`);
        }
        this.next.push({ encoded: writer.finish(), ownTimer: target === "" ? options.timer : undefined });
        this.bytes = bytes;
        if (isTimer(options))
            this.usesTimers = true;
        else
            this.deepens = true;
    }
    cancelTimer(name) {
        if (checkText("timer", name, MAX_CANCELLED_NAME) === "")
            throw invalid("timer", "is empty: give the name with which the timer was set");
        if (this.cancelledTimers.length === MAX_PACKETS) {
            throw invalid("timer", `one packet can cancel at most ${MAX_PACKETS} timers: cancel the others with a next packet`);
        }
        this.cancelledTimers.push(name);
        this.usesTimers = true;
        // The node cancels timers before it sets them, so it would keep a timer that this call has set.
        this.next = this.next.filter(({ ownTimer }) => ownTimer !== name);
        this.bytes = this.next.reduce((sum, { encoded }) => sum + encoded.length, 0);
    }
    /** Returns the repository's name as a settlement states it: empty for the handler's own repository. */
    targetOf(repo) {
        if (repo === undefined)
            return "";
        checkRepo(repo);
        const name = repo.normalize("NFC");
        return name === this.source.repo || name === this.source.baseRepo ? "" : name;
    }
}
