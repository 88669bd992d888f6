/**
 * Yardsticks: processes that do the work of a store without any protocol, recovery or exactly-once. What is
 * left of their rate is what the protocol leaves.
 */
import { NODE_ARGS } from '../../runtime/node-args.ts'
import type { System } from '../system.ts'
import type { BareShape } from '../yardsticks/bare-server.ts'
import { dialBare } from '../yardsticks/bare-socket.ts'
import type { CodecName } from '../yardsticks/codecs.ts'
import { builtFile, missingUnlessBuilt } from './own-program.ts'
import { type Peer, peerSystem } from './peer-system.ts'

const PROGRAM = 'compare/yardsticks/bare-server.js'

const CODECS: Readonly<Record<CodecName, { id: string; title: string; says: string }>> = {
  fixed: { id: '', title: '', says: 'fixed binary: what Node.js can do at best' },
  fields: {
    id: '-fields',
    title: ' in Catenary’s codec',
    says: 'frames and codec of the native protocol, and nothing else',
  },
}

/** One process with a Map. */
export const bareRead = (codec: CodecName): System =>
  yardstick(codec, {
    id: 'bare-read',
    title: 'Bare Node.js, reads',
    effort: { ways: 1, startMs: 600 },
    supports: ({ durability }) => durability === 'memory',
    size: () => 1,
    partOf: async () => 'server',
  })

/** Processes in a row that pass writes on, with or without a disk. */
export const bareRelay = (codec: CodecName): System =>
  yardstick(codec, {
    id: 'bare-relay',
    title: 'Bare Node.js, writes down a row',
    effort: { ways: 1, startMs: 900 },
    supports: ({ durability }) => durability !== 'relaxed',
    partOf: async (member, all) => (member === all[0] ? 'head' : member === all.at(-1) ? 'tail' : 'middle'),
  })

type Shape = Pick<Peer, 'id' | 'title' | 'effort' | 'supports' | 'size' | 'partOf'>

const yardstick = (codec: CodecName, shape: Shape): System =>
  peerSystem({
    ...shape,
    id: `${shape.id}${CODECS[codec].id}`,
    title: `${shape.title}${CODECS[codec].title}`,
    kind: 'yardstick',
    missing: async () => missingUnlessBuilt(PROGRAM),
    portsEach: 1,
    readyMs: 20_000,
    command({ directory, ports: [port = 0] }, all, { durability }) {
      const next = all[all.findIndex((member) => member.directory === directory) + 1]?.ports[0] ?? null
      const file = durability === 'durable' ? `${directory}/log` : null
      const own: BareShape = { codec, port, next, file }
      return [process.execPath, ...NODE_ARGS.server, builtFile(PROGRAM), JSON.stringify(own)]
    },
    /** It greets only once it has reached all behind it. */
    async isReady({ ports: [port = 0] }) {
      const { socket } = await dialBare(port, () => {})
      socket.destroy()
      return true
    },
    describe: ({ durability }) => ({
      version: process.version,
      durability:
        durability === 'durable'
          ? 'every process: one fdatasync for all that arrived during the one before'
          : 'none: Maps in memory',
      flags: [CODECS[codec].says],
      client: 'the same bytes, one connection',
    }),
    variants: ([endpoint = '']) => [
      {
        name: 'first process',
        level: 'none',
        target: { kind: 'bare', port: Number(endpoint.split(':')[1]), codec },
      },
    ],
  })
