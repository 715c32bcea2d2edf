// Splits zstd data into frames (RFC 8878), so that Node.js decodes only single, complete frames. Some versions of Node.js
// silently ignore all frames after the first, or return partial data for a truncated frame.
import { concat } from "./bytes.js";
const MAGIC = 0xfd2fb528;
const SKIPPABLE_MAGIC = 0x184d2a5; // the magic number of a skippable frame, without its lowest four bits
const RLE_BLOCK = 1;
/** The number of frames is limited, because Node.js holds a few KiB for each frame until the whole content is decoded. */
const MAX_FRAMES = 65_536;
/** Decodes each frame with `decode`, which must fail if the result would exceed its second argument. */
export function decodeFrames(content, maxBytes, decode) {
    const parts = [];
    let size = 0;
    for (const frame of frames(content)) {
        const part = decode(frame, maxBytes - size + 1); // add 1, because Node.js refuses a limit of 0
        if ((size += part.length) > maxBytes)
            throw new RangeError(`more than ${maxBytes} bytes`);
        parts.push(part);
    }
    return concat(parts);
}
function frames(content) {
    const found = [];
    let at = 0;
    const skip = (length) => {
        if ((at += length) > content.length)
            throw new RangeError("it is cut off");
    };
    const uint = (length) => {
        skip(length);
        return content.subarray(at - length, at).reduceRight((value, byte) => value * 256 + byte, 0);
    };
    while (at < content.length) {
        const start = at;
        const magic = uint(4);
        if (magic >>> 4 === SKIPPABLE_MAGIC) {
            skip(uint(4));
            continue;
        }
        if (magic !== MAGIC)
            throw new RangeError(`no frame begins at byte ${start}`);
        const descriptor = uint(1);
        const singleSegment = (descriptor >> 5) & 1;
        skip(1 - singleSegment); // the window's size
        skip([0, 1, 2, 4][descriptor & 3]); // the dictionary's id
        skip([singleSegment, 2, 4, 8][descriptor >> 6]); // the content's size
        for (let last = false; !last;) {
            const block = uint(3);
            last = (block & 1) === 1;
            skip(((block >> 1) & 3) === RLE_BLOCK ? 1 : block >> 3);
        }
        if (descriptor & 4)
            skip(4); // the checksum
        if (found.push(content.subarray(start, at)) > MAX_FRAMES)
            throw new RangeError(`it has more than ${MAX_FRAMES} frames: compress it in larger pieces`);
    }
    return found;
}
