import type { Done, Target } from '../../../compare/load/target.ts'
import { dialBare } from './bare-socket.ts'
import { CODECS, type CodecName } from './codecs.ts'

/**
 * Opens a client of the minimal baseline servers. It uses almost no CPU, so the clients of real stores can be
 * compared with it.
 */
export async function openBare({
  port,
  codec,
}: {
  readonly port: number
  readonly codec: CodecName
}): Promise<Target> {
  const { requests, readReplies } = CODECS[codec]
  const writer = requests()
  /**
   * The callbacks that wait for replies. `sent` has one list for each frame in flight, oldest first.
   * `waiting` is the list for the frame that has not been sent yet.
   */
  const sent: Done[][] = []
  let waiting: Done[] = []
  let gone: string | null = null
  const { socket, send } = await dialBare(port, (payload) => {
    const answered = sent.shift() ?? []
    let at = 0
    readReplies(payload, () => answered[at++]?.(null))
  })
  socket.once('close', () => {
    if (gone !== null) return
    gone = 'the bare process: the connection was closed'
    for (const done of [...sent, waiting].flat()) done(gone)
  })
  const flush = () => {
    sent.push(waiting)
    waiting = []
    send(writer.take())
  }
  return {
    submit(operation, done) {
      if (gone !== null) return queueMicrotask(() => done(gone))
      if (operation.type === 'scan') return queueMicrotask(() => done('a bare yardstick knows no scan'))
      if (waiting.length === 0) setImmediate(flush)
      waiting.push(done)
      writer.put(operation.key, 'value' in operation ? operation.value : null)
    },
    async close() {
      gone = 'closed'
      socket.destroy()
    },
  }
}
