/** The rules of the coordinators' sessions, watches and znodes, each with the edit that leaves it out. */
import type { BrokenRule } from './rule.ts'

export const ZNODE_RULES = {
  'session-of-a-lost-history': {
    rule: 'a session that has seen more than was ever committed is over',
    source: {
      file: 'coordinator/znodes/request-queue.ts',
      find: 'result.opened === 0n || result.zxid <= connection.zxid',
      replace: 'result.opened === 0n',
      noticed: { by: 7, within: 60 },
      faults: 'coordinators-restored',
    },
  },
  'writes-overtake-syncs': {
    rule: 'a write waits for the syncs that its session sent before it',
    source: {
      file: 'coordinator/znodes/request-queue.ts',
      find: '      if (connection.syncs > 0) return\n',
      replace: '',
      noticed: { by: 10, within: 200 },
    },
  },
  'watches-lost-on-the-way': {
    rule: 'a client sets its watches again at the next member before it asks anything',
    source: {
      file: 'client/coordinator/session.ts',
      find: '    this.#connection?.send(encodeRequest(XIDS.setWatches, request))\n',
      replace: '    void request\n',
      noticed: { by: 6, within: 10 },
    },
  },
  'missed-events-not-told': {
    rule: 'a client that sets its watches again hears what has changed meanwhile',
    source: {
      file: 'coordinator/znodes/watches.ts',
      find: '  return changedZxid > relativeZxid ? changed : null\n',
      replace: '  return changedZxid > relativeZxid + 1e9 ? changed : null\n',
      noticed: { by: 13, within: 200 },
    },
  },
  'gap-of-a-session': {
    rule: 'a write of a session takes effect only after the write that was sent before it',
    source: {
      file: 'coordinator/znodes/apply.ts',
      find: "  if (command.order > session.order + 1) return { status: 'ignored-gap' }\n",
      replace: '',
      noticed: { by: 25, within: 60 },
    },
  },
  'watch-after-reply': {
    rule: 'a watch event leaves before any reply that reflects its change',
    source: {
      file: 'coordinator/znodes/request-queue.ts',
      find: '    for (const change of result.changes) this.#watches.fire(change, this.#notify)\n    const asker =',
      replace:
        '    try {\n      this.#afterWatches(command, result)\n    } finally {\n      for (const change of result.changes) this.#watches.fire(change, this.#notify)\n    }\n  }\n\n  #afterWatches(command: Command, result: ApplyResult): void {\n    const asker =',
      noticed: { by: 1, within: 2000 },
    },
  },
  'ephemerals-survive': {
    rule: 'ephemeral znodes are deleted with their session',
    source: {
      file: 'coordinator/znodes/writes.ts',
      find: '    removeNode(txn, path, node)\n  }\n  tree.sessions.delete(session.id)',
      replace:
        '    if (!path.startsWith("/catenary/servers")) removeNode(txn, path, node)\n  }\n  tree.sessions.delete(session.id)',
      noticed: { by: 2, within: 200 },
    },
  },
  'session-taken-back': {
    rule: 'a connection that has lost its session does not get it back',
    source: {
      file: 'coordinator/znodes/apply.ts',
      find: '  if (owner.connection <= newest) return { err: ZK_ERRORS.SessionMoved }\n',
      replace: '  if (owner.connection < 0 && newest > 0) return { err: ZK_ERRORS.SessionMoved }\n',
      noticed: { by: 458, within: 900 },
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
