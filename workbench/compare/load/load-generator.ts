import { fork } from 'node:child_process'
import { NODEJS_MEMORY_FLAGS } from '../../../server/node/process/memory-flags.ts'
import { buildOutputPath } from '../systems/built-files.ts'
import type { LoadProcessReply, LoadProcessRequest } from './load-process.ts'
import type { LoadRunnerOptions } from './load-runner.ts'
import type { LoadSpec, WorkloadSpec } from './load-spec.ts'
import type { LoadResult } from './run-load.ts'
import type { LoadTargetSpec } from './target.ts'

type SliceCallbacks = Pick<LoadRunnerOptions, 'onBegin' | 'onEnd'>

/** Sends load to a store. Its calls throw if the store cannot be reached, or if the generator has ended. */
export interface LoadGenerator {
  /** Writes the records of a workload through the first client. */
  fill(clients: readonly LoadTargetSpec[], workload: WorkloadSpec): Promise<void>
  /** Runs the load of one slice, divided equally among the clients. */
  run(clients: readonly LoadTargetSpec[], load: LoadSpec, callbacks?: SliceCallbacks): Promise<LoadResult>
  /** Ends the generator's process. It never throws. */
  end(): Promise<void>
}

/** Starts a load generator in a process of its own, which keeps its compiled code from slice to slice. */
export function startLoadGenerator(): LoadGenerator {
  // The process has the servers' memory flags, so that garbage collection costs the same everywhere.
  const child = fork(buildOutputPath('bundle/load-process.js'), [], {
    execArgv: [...NODEJS_MEMORY_FLAGS.server],
    serialization: 'advanced',
  })
  let onMessage: (message: LoadProcessReply) => void = () => {}
  child.on('message', (message: LoadProcessReply) => onMessage(message))
  const exited = new Promise<string>((resolve) => {
    child.once('exit', (code, signal) => resolve(signal ?? `status ${code}`))
    child.on('error', ({ message }) => resolve(message))
  })
  const sendRequest = (request: LoadProcessRequest, { onBegin, onEnd }: SliceCallbacks = {}) =>
    new Promise<LoadResult | null>((resolve, reject) => {
      onMessage = (message) => {
        if (message.type === 'done') resolve(message.result)
        else if (message.type === 'failed') reject(new Error(message.message))
        else if (message.type === 'began') onBegin?.()
        else onEnd?.()
      }
      void exited.then((how) => reject(new Error(`the load generator has ended (${how})`)))
      child.send(request, () => {}) // if this fails, the process has exited
    })
  return {
    fill: async (clients, workload) => void (await sendRequest({ type: 'fill', clients, workload })),
    async run(clients, load, callbacks) {
      const result = await sendRequest({ type: 'run', clients, load }, callbacks)
      if (result === null) throw new Error('the load generator sent no result')
      return result
    },
    async end() {
      child.kill('SIGKILL')
      await exited
    },
  }
}
