/** A manager's candidacy in the election, for as long as one session lasts. */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { type CoordinatorError, isCoordinatorError } from '../../client/coordinator/errors.ts'
import { becomeLeader } from '../../client/recipes/election.ts'
import type { HeldZnode } from '../../client/recipes/held-znode.ts'
import { PATHS } from '../../runtime/cluster-znodes.ts'

interface CandidacyOptions {
  readonly client: CoordinatorClient
  readonly name: string
  /** Hears that `leads` may have another result now. */
  readonly onChange: () => void
  readonly onBug: (error: unknown) => void
}

export class Candidacy {
  readonly #options: CandidacyOptions
  /** The znode that holds the office, or why the election failed; null: this manager is no candidate. */
  #state: HeldZnode | CoordinatorError | 'waiting' | null = null
  #hasFailed = false

  constructor(options: CandidacyOptions) {
    this.#options = options
  }

  /**
   * Tells whether this manager leads. If it does not, it waits in the background until it is elected.
   *
   * @throws {CoordinatorError} once for each election that has failed. The next call begins another one.
   */
  leads(): boolean {
    const state = this.#state
    if (state === 'waiting') return false
    if (isCoordinatorError(state)) {
      this.#state = null
      this.#hasFailed = true
      throw state
    }
    if (state?.signal.aborted === false) return true
    this.#state = 'waiting'
    // The znode of a lost office may still exist, and would block every later candidate.
    const next = state === null ? this.#stand() : state.release().then(() => null)
    const onEnd = (outcome: HeldZnode | CoordinatorError | null) => {
      this.#state = outcome
      this.#options.onChange()
    }
    next.then(onEnd, (error) => (isCoordinatorError(error) ? onEnd(error) : this.#options.onBug(error)))
    return false
  }

  /** The manager keeps its office while it is cut off, because it acts only by writes of this session. */
  async #stand(): Promise<HeldZnode> {
    const { client, name, onChange } = this.#options
    if (this.#hasFailed) await leaveLine(client)
    const held = await becomeLeader(client, PATHS.manager, { data: name, keepWhileCutOff: true })
    held.signal.addEventListener('abort', onChange)
    return held
  }
}

/** Deletes this session's candidates. The recipe cannot do that while an access list keeps it out. */
async function leaveLine(client: CoordinatorClient): Promise<void> {
  if ((await client.exists(PATHS.manager)) === null) return
  for (const name of await client.getChildren(PATHS.manager)) {
    const path = `${PATHS.manager}/${name}`
    if ((await client.exists(path))?.ephemeralOwner === client.session.sessionId) await client.delete(path)
  }
}
