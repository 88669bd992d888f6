/**
 * Answers health checks at a server's http port until the real listener takes over, so that a liveness probe
 * does not kill a starting server. It runs in its own thread, because replaying the log holds the event loop.
 */
import { Worker } from 'node:worker_threads'
import type { Address } from '../../../protocol/transport.ts'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import type { StartListenerMessage } from './start-listener-main.ts'

export interface StartListener {
  /** Frees the port. Callers that are connected still get their answer. It may be called more than once. */
  readonly close: () => Promise<void>
}

/** How often the main thread shows that it runs. After a long silence, the thread lets `/healthz` fail. */
const HEARTBEAT_MS = 10_000

/** Opens the listener, unless the port is 0 or is taken. The real listener reports a taken port later. */
export function openStartListener({ host, port }: Address): StartListener {
  if (port === 0) return { close: async () => {} }
  const program = resolvePackageFilePath('dist/bundle/start-listener-main.js')
  const worker = new Worker(program, { execArgv: [], workerData: { host, port } })
  const portFreed = new Promise((resolve) => worker.once('message', resolve).once('exit', resolve))
  worker.on('error', () => {}).unref()
  const tell = (message: StartListenerMessage) => worker.postMessage(message)
  const heartbeat = setInterval(() => tell({ type: 'heartbeat' }), HEARTBEAT_MS).unref()
  return {
    close: async () => {
      clearInterval(heartbeat)
      worker.ref()
      tell({ type: 'close' })
      await portFreed
      worker.unref()
    },
  }
}
