import { type ChildProcess, fork } from 'node:child_process'
import { NODE_ARGS } from '../../sim/local-cluster/node-args.ts'
import { builtFile } from '../systems/own-program.ts'
import type { LoadMessage } from './load-process.ts'
import type { LoadResult, LoadTask } from './task.ts'

interface LoadProcessOptions {
  readonly signal?: AbortSignal
  /** Called when the warm-up is over and the measurement begins. */
  readonly onSpan?: () => void
}

/**
 * Runs each load in a separate process, so that it has its own event loop. A process is reused for the next
 * task, so it keeps its JIT-compiled code, just as the measured store does.
 */
export class LoadProcesses {
  readonly #idle: ChildProcess[] = []

  /**
   * @throws if an operation failed (unless errors are tolerated), the store cannot be reached, or the process
   * died. Throws the signal's reason if it is aborted.
   *
   * @example
   * const result = await processes.run(task, { signal })
   * if (result.clientCpuSeconds > 0.9 * result.seconds) console.log('the client was the bottleneck')
   */
  async run(task: LoadTask, { signal, onSpan }: LoadProcessOptions = {}): Promise<LoadResult> {
    signal?.throwIfAborted()
    // Use the servers' Node.js memory flags, so that garbage collection costs the same in all processes.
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

  /** Stops the idle processes. */
  end(): void {
    for (const child of this.#idle.splice(0)) child.kill('SIGKILL')
  }
}
