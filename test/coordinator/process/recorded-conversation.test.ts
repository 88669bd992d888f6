import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Ensemble } from './ensemble.ts'

// Replays a conversation against one of our coordinators. It was recorded from ZooKeeper 3.8.0. All bytes
// are compared except session ids, passwords and times. Zxids are compared relative to the first one: `z2`
// is the second zxid of the conversation.

let ensemble: Ensemble
beforeAll(async () => {
  ensemble = await Ensemble.start(1)
})
afterAll(() => ensemble.stop())

/** Reads an exact number of bytes from a socket, regardless of chunk boundaries. */
class Wire {
  readonly #socket: Socket
  #bytes = Buffer.alloc(0)
  #wake: () => void = () => {}
  ended = false

  constructor(port: number) {
    this.#socket = connect(port, '127.0.0.1')
    this.#socket.on('data', (chunk: Buffer) => {
      this.#bytes = Buffer.concat([this.#bytes, chunk])
      this.#wake()
    })
    this.#socket.on('close', () => {
      this.ended = true
      this.#wake()
    })
  }

  write(hex: string): void {
    this.#socket.write(Buffer.from(stripSeparators(hex), 'hex'))
  }

  async read(count: number): Promise<string> {
    while (this.#bytes.length < count && !this.ended) await this.#next()
    const hex = this.#bytes.subarray(0, count).toString('hex')
    this.#bytes = this.#bytes.subarray(count)
    return hex
  }

  /** Waits until the connection closes. Returns the bytes that were not read, in hex. */
  async readToEnd(): Promise<string> {
    while (!this.ended) await this.#next()
    return this.#bytes.toString('hex')
  }

  #next(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}

const stripSeparators = (hex: string) => hex.replace(/[\s|]/g, '')
// Eight zero bytes, and patterns for any 8 or 16 bytes, in hex.
const ZERO8 = '0000000000000000'
const ANY8 = '.'.repeat(16)
const ANY16 = '.'.repeat(32)
/** The stat of /a: czxid mzxid ctime mtime version cversion aversion owner dataLength numChildren pzxid. */
const statOfA = (mzxid: string, version: string) =>
  `z2 ${mzxid} ${ANY8} ${ANY8} ${version} 00000000 00000000 ${ZERO8} 00000002 00000000 z2`

/**
 * Each request with the packets that answer it. After `connect`, a request consists of its length, xid, op
 * code and arguments, and a reply of its length, xid, zxid, error code and result. The error `ffffff9b` is
 * NoNode, and `fffffffb` is MarshallingError. `|` separates the operations of a multi. A string or a byte
 * array begins with its length: `00000002 2f61` is `/a`.
 */
const CONVERSATION: readonly { what: string; sent: string; expected: readonly string[] }[] = [
  {
    // The request has a length, protocol version, last zxid, timeout, session id, password and read-only
    // flag. The reply has the same fields, without the zxid.
    what: 'connect, with a session timeout of 10 s',
    sent: `0000002d 00000000 ${ZERO8} 00002710 ${ZERO8} 00000010 ${ZERO8}${ZERO8} 00`,
    expected: [`00000025 00000000 00002710 ${ANY8} 00000010 ${ANY16} 00`],
  },
  {
    what: 'exists /: the root’s cversion is -1, and it has one child',
    sent: '0000000e 00000001 00000003 00000001 2f 00',
    expected: [
      `00000054 00000001 z1 00000000
       ${ZERO8}${ZERO8}${ZERO8}${ZERO8} 00000000 ffffffff 00000000 ${ZERO8} 00000000 00000001 ${ZERO8}`,
    ],
  },
  {
    what: 'create /a with the data "hi", and all permissions for world:anyone',
    sent: `00000033 00000002 00000001 00000002 2f61 00000002 6869
           00000001 0000001f 00000005 776f726c64 00000006 616e796f6e65 00000000`,
    expected: ['00000016 00000002 z2 00000000 00000002 2f61'],
  },
  {
    what: 'getData /a, with a watch',
    sent: '0000000f 00000003 00000004 00000002 2f61 01',
    expected: [`0000005a 00000003 z2 00000000 00000002 6869 ${statOfA('z2', '00000000')}`],
  },
  {
    what: 'setData /a to "yo": the watch’s notification comes first, then the reply',
    sent: '00000018 00000004 00000005 00000002 2f61 00000002 796f 00000000',
    expected: [
      '0000001e ffffffff ffffffffffffffff 00000000 00000003 00000003 00000002 2f61',
      `00000054 00000004 z3 00000000 ${statOfA('z3', '00000001')}`,
    ],
  },
  {
    what: 'delete /nope: it fails with NoNode, but takes a zxid',
    sent: '00000015 00000005 00000002 00000005 2f6e6f7065 ffffffff',
    expected: ['00000010 00000005 z4 ffffff9b'],
  },
  {
    what: 'a multi that checks /a and deletes /nope: only the deletion reports an error',
    sent: `0000003a 00000006 0000000e
           | 0000000d 00 ffffffff 00000002 2f61 00000001
           | 00000002 00 ffffffff 00000005 2f6e6f7065 ffffffff
           | ffffffff 01 ffffffff`,
    expected: [
      `00000033 00000006 z5 00000000
       | ffffffff 00 00000000 00000000
       | ffffffff 00 ffffff9b ffffff9b
       | ffffffff 01 ffffffff`,
    ],
  },
  {
    what: 'ping, with its reserved xid -2',
    sent: '00000008 fffffffe 0000000b',
    expected: ['00000010 fffffffe z5 00000000'],
  },
  {
    what: 'an empty digest login, with its reserved xid -4: the reply has no zxid',
    sent: '0000001a fffffffc 00000064 00000000 00000006 646967657374 00000000',
    expected: [`00000010 fffffffc ${ZERO8} 00000000`],
  },
  {
    what: 'a getACL whose path is longer than the packet: MarshallingError',
    sent: '0000000c 00000008 00000006 7fffffff',
    expected: ['00000010 00000008 z5 fffffffb'],
  },
  { what: 'closeSession', sent: '00000008 00000007 fffffff5', expected: ['00000010 00000007 z6 00000000'] },
]

// A reply begins with its length, its xid and its zxid. A byte is two hex digits.
const LENGTH_BYTES = 4
const ZXID_OFFSET = 8
const ZXID_BYTES = 8

const zxidField = (hex: string) => hex.slice(2 * ZXID_OFFSET, 2 * (ZXID_OFFSET + ZXID_BYTES))

/** Replaces `z1` with the first zxid, `z2` with the next one, and so on. */
function fillInZxids(template: string, firstZxid: bigint): string {
  return template.replace(/z(\d)/g, (_, ordinal: string) => {
    const zxid = firstZxid + BigInt(ordinal) - 1n
    return zxid.toString(16).padStart(2 * ZXID_BYTES, '0')
  })
}

test('a conversation matches ZooKeeper’s protocol byte by byte', async () => {
  const wire = new Wire(ensemble.members[0]?.clientPort ?? 0)
  let firstZxid = 0n
  for (const { what, sent, expected } of CONVERSATION) {
    wire.write(sent)
    for (const template of expected.map(stripSeparators)) {
      const length = Number.parseInt(template.slice(0, 2 * LENGTH_BYTES), 16)
      const reply = await wire.read(LENGTH_BYTES + length)
      if (zxidField(template).startsWith('z1')) firstZxid = BigInt(`0x${zxidField(reply)}`)
      expect(reply, what).toMatch(new RegExp(`^${fillInZxids(template, firstZxid)}$`))
    }
  }
  expect(await wire.readToEnd()).toBe('')
})
