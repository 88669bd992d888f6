import { type ChildProcess, fork } from 'node:child_process'
import { NODE_ARGS } from '../../sim/local-cluster/node-args.ts'
import { builtFile } from '../systems/own-program.ts'
import type { LoadMessage } from './load-process.ts'
import type { LoadResult, LoadTask } from './task.ts'

interface LoadProcessOptions {
  readonly signal?: AbortSignal
  /** The measured span has begun. */
  readonly onSpan?: () => void
}

/**
 * Runs loads in processes of their own, so that they share no event loop with anything. A process that has
 * done its task takes the next one, and so stays as warm as the store.
 */
export class LoadProcesses {
  readonly #idle: ChildProcess[] = []

  /**
   * @throws where an operation failed (unless errors are tolerated), the store cannot be reached, or the
   * process died. The signal's reason.
   *
   * @example
   * const result = await processes.run(task, { signal })
   * if (result.clientCpuSeconds > 0.9 * result.seconds) console.log('the client was the bottleneck')
   */
  async run(task: LoadTask, { signal, onSpan }: LoadProcessOptions = {}): Promise<LoadResult> {
    signal?.throwIfAborted()
    // It keeps its memory as the store's servers do, so that garbage costs all of them alike.
    const child =
      this.#idle.pop() ??
      fork(builtFile('compare/load/load-process.js'), [], { execArgv: [...NODE_ARGS.server] })
    try {
      const result = await new Promise<LoadResult>((resolve, reject) => {
        signal?.addEventListener('abort', () => reject(signal.reason), { once: true })
        child.on('message', (message: LoadMessage) => {
          if (message.type === 'span') onSpan?.()
          else if (message.type === 'done') resolve(message.result)
          else reject(new Error(message.message))
        })
        child.once('error', reject)
        child.once('exit', (code, name) =>
          reject(new Error(`the load process ended by itself (${name ?? `status ${code}`})`)),
        )
        child.send(task)
      })
      for (const event of ['message', 'error', 'exit']) child.removeAllListeners(event)
      this.#idle.push(child)
      return result
    } catch (error) {
      child.kill('SIGKILL')
      throw error
    }
  }

  /** Ends the processes that wait for a task. */
  end(): void {
    for (const child of this.#idle.splice(0)) child.kill('SIGKILL')
  }
}
