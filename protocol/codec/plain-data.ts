/** Encodes plain objects, arrays, strings and numbers as MessagePack, for messages inside the cluster. */
import { pack, RESET_BUFFER_MODE, unpack } from 'msgpackr'

/**
 * Returns a copy, so that msgpackr can reuse its buffer. Otherwise msgpackr would fill one buffer after
 * another, each four times the size of the largest message so far. Only a full garbage collection frees them.
 */
export const encodePlainData = (data: unknown): Uint8Array => new Uint8Array(pack(data, RESET_BUFFER_MODE))

/** Decodes the output of `encodePlainData`. Nothing is validated: use it only for logged-in servers. */
export const decodePlainData = (bytes: Uint8Array): unknown => unpack(bytes)
