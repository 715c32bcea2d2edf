// Computes CRC-32C (Castagnoli), sixteen bytes at a time. In row k of the table, entry b is the checksum of the byte b followed by k zero bytes.
const table = new Int32Array(16 * 256);
for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++)
        crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
    table[byte] = crc;
}
for (let i = 256; i < table.length; i++)
    table[i] = (table[i - 256] >>> 8) ^ table[table[i - 256] & 0xff];
function fold(word, row) {
    const at = row << 8;
    return table[at + 0x300 + (word & 0xff)] ^ table[at + 0x200 + ((word >>> 8) & 0xff)] ^ table[at + 0x100 + ((word >>> 16) & 0xff)] ^ table[at + (word >>> 24)];
}
export function crc32c(bytes, start = 0, end = bytes.length) {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let crc = -1;
    let i = start;
    for (; i + 16 <= end; i += 16) {
        const rest = fold(view.getInt32(i + 4, true), 8) ^ fold(view.getInt32(i + 8, true), 4) ^ fold(view.getInt32(i + 12, true), 0);
        crc = rest ^ fold(crc ^ view.getInt32(i, true), 12);
    }
    for (; i < end; i++)
        crc = (crc >>> 8) ^ table[(crc ^ bytes[i]) & 0xff];
    return ~crc >>> 0;
}
