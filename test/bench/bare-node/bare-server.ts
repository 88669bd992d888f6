/**
 * A yardstick: a process with a Map that answers reads and writes, alone or in a row. Each of a row passes
 * its writes on, appends them to a file with one fdatasync for all that arrived meanwhile, and acknowledges
 * them once it and all behind it have them. No epochs, no recovery, no exactly-once.
 */
import { encodeFrame } from '../../../protocol/frame.ts'
import { dialBare, listenBare } from './bare-socket.ts'
import { CODECS, type CodecName } from './codecs.ts'
import { GroupCommit } from './group-commit.ts'

export interface BareShape {
  readonly codec: CodecName
  /** Where it listens. 0: at a free port. */
  readonly port: number
  /** Port of the process behind it; null for none. */
  readonly next: number | null
  /** Null: in memory only. */
  readonly file: string | null
}

/** @returns the port on which it listens. */
export async function runBareServer({ codec, port, next, file }: BareShape): Promise<number> {
  const { replies, readRequests } = CODECS[codec]
  const values = new Map<string, Uint8Array>()
  /** Frames of requests: received, on this disk, answered by the next process, and answered here. */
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
