import type { CoordinatorClient } from '../../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../../client/coordinator/errors.ts'
import { openSimCoordinatorSession } from '../../../sim/control/sim-session.ts'
import type { Network } from '../../../sim/kernel/network.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import type { ZnodeOperation } from './action.ts'
import { ANSWER_LENGTH_MAX, bytesToDisplayText, truncateForDisplay } from './value-text.ts'
import type { ZnodeOperationResultView } from './view.ts'

interface Options {
  readonly process: SimProcess
  readonly network: Network
  readonly coordinators: readonly string[]
  readonly sessionTimeoutMs: number
  readonly nowMs: () => number
}

/**
 * The visitor's own session with the coordinators. It uses the real client, and opens at the first request.
 */
export class VisitorCoordinatorSession {
  /** The requests with their answers, and the watches that have fired. The newest is last. */
  readonly answers: ZnodeOperationResultView[] = []
  readonly #options: Options
  #session: CoordinatorClient | null = null

  constructor(options: Options) {
    this.#options = options
  }

  /** Sends a request, and lists it in `answers` as `text`. If it fails, the error's code is its answer. */
  do(operation: ZnodeOperation, text: string): void {
    const { process, nowMs } = this.#options
    const pending = { text, calledMs: nowMs(), returnedMs: null, answer: null }
    const index = this.answers.push(pending) - 1
    const session = this.#ensureSession()
    process.kernel.scheduler.expectPromises()
    void this.#perform(session, operation)
      .catch((error: unknown) => {
        if (isCoordinatorError(error)) return error.code
        throw error
      })
      .then((answer) => {
        const shownAnswer = truncateForDisplay(answer, ANSWER_LENGTH_MAX)
        this.answers[index] = { ...pending, returnedMs: nowMs(), answer: shownAnswer }
        process.note('visitor', () => `${text}: ${answer}`)
      })
  }

  /** Returns the session. The first call opens it, and starts the visitor's process if necessary. */
  #ensureSession(): CoordinatorClient {
    if (this.#session !== null) return this.#session
    const { process, network, coordinators: servers, sessionTimeoutMs } = this.#options
    let session: CoordinatorClient | null = null
    const open = () => {
      session = openSimCoordinatorSession(
        { process, network },
        { servers, sessionTimeoutMs, renewExpired: true },
      )
    }
    if (process.alive) process.run(open)
    else process.start(open)
    if (session === null) throw new Error('the visitor has no session')
    this.#session = session
    return session
  }

  async #perform(session: CoordinatorClient, operation: ZnodeOperation): Promise<string> {
    const { path } = operation
    switch (operation.type) {
      case 'create': {
        const { ephemeral = false, sequential = false } = operation
        return session.create(path, operation.data, { ephemeral, sequential })
      }
      case 'set': {
        const { version } = await session.setData(path, operation.data)
        return `version ${version}`
      }
      case 'delete':
        await session.delete(path)
        return 'deleted'
      case 'sync':
        await session.sync(path)
        return 'synced'
      case 'get': {
        const { data, stat } = await session.getData(
          path,
          operation.watch === true ? this.#watchOptions() : {},
        )
        return `${bytesToDisplayText(data)} (version ${stat.version}, zxid ${stat.mzxid})`
      }
    }
  }

  #watchOptions() {
    return {
      watch: ({ type, path }: { readonly type: string; readonly path: string }) => {
        const atMs = this.#options.nowMs()
        this.answers.push({ text: 'watch', calledMs: atMs, returnedMs: atMs, answer: `${type} ${path}` })
      },
    }
  }
}
