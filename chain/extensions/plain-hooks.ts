/**
 * The hooks of a replica that has no extensions. With them, the core is CRAQ and nothing more. Servers use
 * the hooks in `create-replica.ts`. The scenarios in test/chain/scenarios/core give the same output with
 * either set of hooks.
 */
import { entryVersion } from '../../protocol/entry.ts'
import { asSeq } from '../../protocol/ids.ts'
import type { ReplicaExtensionHooks } from '../hooks.ts'
import type { Replica } from '../state.ts'

const doNothing = () => {}

export const PLAIN_CRAQ_HOOKS: ReplicaExtensionHooks<Replica> = {
  admitWrite: () => true,
  versionShift: () => 0,
  admitVersion: () => true,
  runProgram: () => ({ writes: [], reply: new Uint8Array(0) }),
  admitOutcome: (_replica, _write, { writes, result }) => ({ origin: null, writes, sessions: null, result }),
  entryOf: (_replica, epoch, seq, { origin, writes, sessions }) => ({ epoch, seq, origin, writes, sessions }),

  onEntries: doNothing,
  durableBound: () => asSeq(Number.MAX_SAFE_INTEGER),
  commitStop: () => null,
  beforeApply: doNothing,
  onCommit: doNothing,
  neededAfter: () => null,
  onLogReplaced: doNothing,

  extendAck: (_replica, ack) => ack,
  onAck: doNothing,

  admitRead: () => true,
  admitCleanRead: (replica) => entryVersion(replica.log.commit),
  admitAnswer: (_replica, _read, answer) => answer,
  waitingReadCount: () => 0,
  abandonReads: doNothing,

  onEvent: doNothing,
  onMessage: doNothing,
  onEpochMismatch: doNothing,
  onTick: doNothing,
  onFlush: (replica) => replica.log.last,

  extendReport: (_replica, report) => report,

  isOvertaken: () => false,
  onRoleTaken: doNothing,
  onConfig: doNothing,
  onStopServing: doNothing,
}
