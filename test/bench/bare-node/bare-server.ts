/**
 * A minimal server, as a baseline for benchmarks. It answers reads and writes from a Map, alone or in a
 * chain. Each server of a chain forwards its writes and appends them to a file with group commit. A write is
 * acknowledged when this server and all its successors have stored it. There are no epochs, no recovery and
 * no detection of retried writes.
 */
import { encodeFrame } from '../../../protocol/frame.ts'
import { dialBare, listenBare } from './bare-socket.ts'
import { CODECS, type CodecName } from './codecs.ts'
import { GroupCommit } from './group-commit.ts'

export interface BareShape {
  readonly codec: CodecName
  /** The port to listen on, or 0 for any free port. */
  readonly port: number
  /** The port of the successor, or null if there is no successor. */
  readonly next: number | null
  /** The log file, or null to keep the data in memory only. */
  readonly file: string | null
}

/** @returns the port on which it listens. */
export async function runBareServer({ codec, port, next, file }: BareShape): Promise<number> {
  const { replies, readRequests } = CODECS[codec]
  const values = new Map<string, Uint8Array>()
  /**
   * Counts of request frames: received, on this disk, answered by the successor, and answered by this server.
   */
  let [received, durable, behind, answered] = [0, 0, 0, 0]
  const answers: (() => void)[] = []

  const answerReady = () => {
    const upTo = Math.min(log === null ? received : durable, relay === null ? received : behind)
    for (; answered < upTo; answered++) answers.shift()?.()
  }
  const log =
    file === null
      ? null
      : new GroupCommit(file, (appended) => {
          durable = appended
          answerReady()
        })
  const onAnswer = () => {
    behind++
    answerReady()
  }
  const relay = next === null ? null : await dialBare(next, onAnswer)

  const listening = await listenBare((send) => {
    const writer = replies()
    return (payload) => {
      relay?.send(encodeFrame(payload))
      log?.append(payload)
      readRequests(payload, (key, value) => {
        if (value !== null) values.set(key, value)
        writer.put('', value === null ? (values.get(key) ?? null) : null)
      })
      const frame = writer.take()
      answers.push(() => send(frame))
      received++
      answerReady()
    }
  }, port)
  return listening.port
}

if (process.argv[1] === import.meta.filename) {
  process.once('disconnect', () => process.exit(0))
  process.send?.(await runBareServer(JSON.parse(process.argv[2] ?? '') as BareShape))
}
