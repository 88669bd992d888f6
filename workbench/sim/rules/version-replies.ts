import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ChainId } from '../../../protocol/ids.ts'

type VersionQuery = Extract<ChainMessage, { readonly type: 'version-query' }>
type VersionReply = Extract<ChainMessage, { readonly type: 'version-reply' }>

/**
 * Checks that a tail names its commit point in a version reply only if it was allowed to when it handled the
 * query. The reply is sent later, at the end of the event-loop iteration. In a slow process the tail's lease
 * may have expired by then, which is not a violation.
 */
export class VersionReplyChecker {
  /**
   * The state of each query. `allowedCount` is the number of its unsent replies that may name a commit point.
   * `violation` is reported if more replies name one. A count is needed because a slow process may get a
   * query twice in one iteration, first with a lease and then without.
   */
  readonly #queries = new Map<string, { allowedCount: number; violation?: unknown }>()

  /** @param checkMayAnswer - throws a violation if the tail may not name its commit point now. */
  onQueryHandled(chain: ChainId, asker: string, query: VersionQuery, checkMayAnswer: () => void): void {
    const key = queryKey(chain, asker, query)
    const replies = this.#queries.get(key) ?? { allowedCount: 0 }
    this.#queries.set(key, replies)
    try {
      checkMayAnswer()
      replies.allowedCount++
    } catch (violation) {
      replies.violation = violation
    }
  }

  /** @returns the violation to report for this reply, or undefined if the reply is allowed. */
  onReplySent(chain: ChainId, asker: string, reply: VersionReply): unknown {
    if (reply.commit === null) return undefined
    const replies = this.#queries.get(queryKey(chain, asker, reply))
    if (replies === undefined) return undefined
    const isAllowed = replies.allowedCount > 0
    replies.allowedCount--
    return isAllowed ? undefined : replies.violation
  }

  clear(): void {
    this.#queries.clear()
  }
}

const queryKey = (chain: ChainId, asker: string, { epoch, query }: VersionQuery | VersionReply) =>
  `${chain} ${asker} ${epoch} ${query}`
