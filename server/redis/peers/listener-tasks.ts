/**
 * Carries out a command at the listeners of all servers, so that the proxies of a cluster act as one Redis.
 */
import {
  type AsyncReply,
  isProxyWithPeers,
  type RedisListenerServices,
  type RedisSession,
} from '../connection/session.ts'
import { tooMuchWork, WorkMeter } from '../programs/work-meter.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { PeersSilentError } from './peer-requests.ts'

/** The part of a command that each listener does. Its input and its output are plain data. */
export interface ListenerTask<Input, Output> {
  readonly name: string
  /**
   * True if the task changes state. Its output must then be short, because only a short answer is cached,
   * and that cache keeps a repeated request from running twice.
   */
  readonly changesState?: true
  /** @param asker - the client's connection, or null if the client is connected to another server. */
  run(listener: RedisListenerServices, input: Input, meter: WorkMeter, asker: RedisSession | null): Output
}

/**
 * Runs a task at this listener.
 * @throws {ReplyError} the task has failed, or has done too much work.
 */
export function runTaskHere<Input, Output>(
  listener: RedisListenerServices,
  task: ListenerTask<Input, Output>,
  input: Input,
  asker: RedisSession | null,
): Output {
  const meter = asker?.multi.meter ?? new WorkMeter(listener.programServices, tooMuchWork)
  try {
    return task.run(listener, input, meter, asker)
  } finally {
    meter.reportWork()
  }
}

/**
 * Runs a task at this listener and, if this is a proxy, at all others. The command fails if one of them
 * does not answer. This listener runs the task last.
 *
 * @param options.mayWait - false inside MULTI. The command is then refused if other listeners must be asked.
 * @param writeReply - writes the reply from the outputs of all listeners.
 * @returns undefined if the reply is already written, or else a promise of the function that writes it.
 */
export function serveEverywhere<Input, Output>(
  session: RedisSession,
  { task, input, mayWait }: { task: ListenerTask<Input, Output>; input: Input; mayWait: boolean },
  reply: ReplyWriter,
  writeReply: (outputs: Output[], reply: ReplyWriter) => void,
): Promise<AsyncReply> | undefined {
  const { listener } = session
  if (!isProxyWithPeers(listener)) {
    writeReply([runTaskHere(listener, task, input, session)], reply)
    return undefined
  }
  if (!mayWait) throw new ReplyError('ERR this command has to ask the other nodes, so send it outside MULTI')
  const finish = (others: unknown[]) => (later: ReplyWriter) =>
    writeReply([runTaskHere(listener, task, input, session), ...(others as Output[])], later)
  return listener.peerRequests.ask(task.name, input, 'all').then(finish, (error: unknown) => {
    if (!(error instanceof PeersSilentError)) throw error
    throw new ReplyError(`${task.changesState ? 'UNCERTAIN' : 'TRYAGAIN'} ${error.message}`)
  })
}

/**
 * Asks the other ready listeners, for a command that does not depend on their answers. Returns an empty
 * list if the request fails.
 */
export function askOthersIfPossible<Input, Output>(
  listener: RedisListenerServices,
  task: ListenerTask<Input, Output>,
  input: Input,
): Promise<Output[]> {
  return listener.peerRequests.ask(task.name, input, 'ready').then(
    (outputs) => outputs as Output[],
    (error: unknown) => {
      if (error instanceof PeersSilentError || error instanceof ReplyError) return []
      throw error
    },
  )
}
