/**
 * Tests how a replica restarts from its log and its store. "Trap N" is a row of the table of traps in
 * docs/internals/PROTOCOL.md.
 */
import { describe, expect, test } from 'vitest'
import type { ReplicaOutbox, ReplicaRecord } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { describeDecodeFailure } from '../../chain/recovery/decode-failures.ts'
import { restoreReplica } from '../../chain/recovery/restore.ts'
import { NEEDS_SNAPSHOT } from '../../chain/recovery/snapshot-state.ts'
import type { Replica } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { type Entry, emptyEntry } from '../../protocol/entry.ts'
import { asEpoch, asIncarnation, asKey, asSeq, asServerId } from '../../protocol/ids.ts'
import { describeStoredData } from '../../server/data/chain-host/outbox-host.ts'
import { checkCopiedRows } from '../../workbench/sim/rules/copied-rows.ts'
import { dumpStoreContent } from '../../workbench/sim/server/crashable-store.ts'
import { CHAIN, type ChainServer, type ChainWorld } from '../support/chain-world.ts'
import { replayScenario, type ScenarioFile, scenarioFiles } from '../support/scenario-file.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'

/** The record that says that the replica has become a serving member. */
const MEMBER_RECORD: ReplicaRecord = { type: 'member', epoch: asEpoch(1) }

/**
 * Restarts a replica. Also returns the records that it has `added` to its log, the messages that it has
 * `sent`, its requests to set the store aside (`setAside`), and the reasons of its reports of `damage`.
 */
function restored(records: readonly ReplicaRecord[], store: MemoryStore) {
  const replica = createReplica({
    chain: CHAIN,
    self: asServerId('n1'),
    incarnation: asIncarnation(99),
    store,
  })
  const added: ReplicaRecord[] = []
  const sent: ChainMessage[] = []
  const setAside: { cause: string; entryCount: number }[] = []
  const damage: string[] = []
  const out: ReplicaOutbox = {
    setStoreAside: (cause, entries = []) => {
      setAside.push({ cause, entryCount: entries.length })
      return true
    },
    reportDamage: (reason) => damage.push(reason),
    persist: (record) => added.push(record),
    send: (_, message) => sent.push(message),
    reply: () => {},
    report: () => {},
    flushStore: () => {},
    note: () => {},
  }
  restoreReplica(replica, records, out)
  return { replica, added, out, sent, setAside, damage }
}

/** The scenarios have crashes, failovers, joins, truncated logs and interrupted snapshots. */
const SCENARIOS = ['core', 'extensions'].flatMap((folder) => scenarioFiles(`test/chain/scenarios/${folder}`))

/** Whether a scenario destroys committed data on purpose: it damages a row, or an operator gives up writes. */
const losesCommittedData = ({ title, text }: ScenarioFile) =>
  /^(damage-row|row-missing|row-stale) /m.test(text) || title.startsWith('joiner-ahead:')

/** Replays a scenario, and passes its chain to `onCluster` before the first event. */
function replay(file: ScenarioFile, onCluster: (world: ChainWorld) => void): void {
  const scenario = new ScenarioWorld()
  scenario.onCluster = onCluster
  replayScenario(file, scenario)
}

/** Replays a scenario. Returns each server as it is at the end, with the entries that its chain has committed. */
function serversAfter(file: ScenarioFile) {
  const servers: { server: ChainServer; committed: readonly Entry[] }[] = []
  replay(file, (world) => {
    const committed: Entry[] = []
    world.onCommitted = (entry) => {
      committed[entry.seq - 1] ??= entry
    }
    servers.push(...world.servers.map((server) => ({ server, committed })))
  })
  return servers
}

describe('a restart', () => {
  test('replaying a replica’s records gives its current log, at any moment of any scenario', () => {
    let checkCount = 0
    for (const file of SCENARIOS) {
      replay(file, (world) => {
        world.onIteration = ({ id, replica, store, log: { records } }) => {
          // Skip a replica that is down or receives a snapshot.
          if (replica === null || replica.incoming !== null) return
          checkCount++
          const where = `${id} in ${file.title}`
          const { log } = restored(records, store.copyOf(store.stateCount - 1)).replica
          expect(log.last, where).toEqual(replica.log.last)
          expect(log.commit, where).toEqual(replica.log.commit)
          for (let seq = Math.max(log.base.seq, replica.log.base.seq) + 1; seq <= log.last; seq++)
            expect(log.entryAt(asSeq(seq)), where).toEqual(replica.log.entryAt(asSeq(seq)))
        }
      })
    }
    expect(checkCount).toBeGreaterThan(1000)
  })

  test('any prefix of the log with any state of the store restores a committed state, or an empty replica', () => {
    const counts = { empty: 0, nonEmpty: 0, inSnapshot: 0 }
    for (const file of SCENARIOS.filter((file) => !losesCommittedData(file))) {
      for (const { server, committed } of serversAfter(file)) {
        for (let length = 0; length <= server.log.records.length; length++) {
          const records = server.log.records.slice(0, length)
          for (let state = 0; state < server.store.stateCount; state++) {
            const where = `${length} records and state ${state} of ${server.id} in ${file.title}`
            const { replica, added } = restored(records, server.store.copyOf(state))
            counts[replica.log.last === 0 ? 'empty' : 'nonEmpty']++
            if (replica.incoming !== null) counts.inSnapshot++
            expectCommittedState(replica, committed, where)
            // Append the records that the restart has written. A second restart must give the same result.
            const second = restored([...records, ...added], replica.store.unguarded as MemoryStore).replica
            expect(second.log.lastPosition, where).toEqual(replica.log.lastPosition)
            expect(second.log.commit, where).toEqual(replica.log.commit)
          }
        }
      }
    }
    // Each outcome must have occurred often.
    expect(counts.empty).toBeGreaterThan(100)
    expect(counts.nonEmpty).toBeGreaterThan(1000)
    expect(counts.inSnapshot).toBeGreaterThan(100)
  })

  test('a trimmed log is restored if it begins right after the last entry that the store has applied', () => {
    const records = [3, 4, 5].map(entryRecord)
    const store = new MemoryStore()
    store.setMeta({ applied: { epoch: asEpoch(1), seq: asSeq(2) } })
    const { replica } = restored(records, store)
    expect(replica.log.base.seq).toBe(2)
    expect(replica.log.commit.seq).toBe(2)
    expect(replica.log.last).toBe(5)
  })

  test('a replica with a gap between store and log restarts empty, and may not restore its chain (trap 11)', () => {
    const store = new MemoryStore()
    store.setMeta({ applied: { epoch: asEpoch(1), seq: asSeq(2) }, memberEpoch: asEpoch(4) })
    const { replica, added } = restored([4, 5].map(entryRecord), store)
    expect(replica.log.last).toBe(0)
    // It forgets that it was a member, so it cannot restore the chain from its empty store.
    expect(store.meta.memberEpoch).toBe(0)
    expect(added).toEqual([{ type: 'reset', to: { epoch: 0, seq: 0 } }])
  })

  test('a replica restarts empty if its store has applied an entry that its log has from another epoch', () => {
    // The log has lost the truncation that replaced entries 2 and 3.
    const store = new MemoryStore()
    store.setMeta({ applied: { epoch: asEpoch(2), seq: asSeq(2) } })
    const { replica, added } = restored([1, 2, 3].map(entryRecord), store)
    expect(replica.log.last).toBe(0)
    expect(added).toEqual([{ type: 'reset', to: { epoch: 0, seq: 0 } }])
  })

  test('entries after the recorded commit point come back dirty (trap 10)', () => {
    const records: ReplicaRecord[] = [1, 2, 3].map(entryRecord)
    const commit: ReplicaRecord = { type: 'commit', position: { epoch: asEpoch(1), seq: asSeq(1) } }
    const { replica } = restored([...records.slice(0, 2), commit, ...records.slice(2)], new MemoryStore())
    expect(replica.log.commit.seq).toBe(1)
    expect(replica.log.last).toBe(3)
    expect(replica.walDurable).toBe(3)
  })
})

describe('an entry that cannot be read', () => {
  /** The record that stands in for an entry that could not be decoded, with the decoder's error. */
  const unreadable = (seq: number): ReplicaRecord => {
    const entry = emptyEntry(asEpoch(1), asSeq(seq))
    return { type: 'entries', entries: EntryBatch.of([entry]), unreadable: 'expected a time' }
  }
  const commit: ReplicaRecord = { type: 'commit', position: { epoch: asEpoch(1), seq: asSeq(5) } }

  test('is reported, and later entries stay in the log but are not applied', () => {
    const store = new MemoryStore()
    // Entry 2 is unreadable. Entry 3 is missing too, because it followed entry 2 in the same log record, and
    // so the reader cannot find where it begins.
    const records = [MEMBER_RECORD, entryRecord(1), unreadable(2), entryRecord(4), entryRecord(5), commit]
    const { replica, added } = restored(records, store)
    expect(replica.log.commit.seq).toBe(1)
    expect(replica.log.last).toBe(5)
    expect(store.meta.applied.seq).toBe(1)
    expect(added).toEqual([])
    // This is what the manager learns. `last`, `commit` and `unreadable` are seqs.
    expect(describeStoredData(replica)).toEqual({ epoch: 1, last: 5, lastEpoch: 1, commit: 1, unreadable: 2 })
    expect(describeDecodeFailure(replica)).toBe('cannot read entry 2 of its own log: expected a time')
  })

  describe('in the log of n1', () => {
    const self = { server: asServerId('n1'), incarnation: asIncarnation(99) }
    const other = { server: asServerId('n2'), incarnation: asIncarnation(1), serving: true, leaving: false }
    const config = { chain: CHAIN, epoch: asEpoch(2), members: [other], joining: self, slots: [] }

    function joinerWithUnreadableEntry() {
      const joiner = restored(
        [MEMBER_RECORD, entryRecord(1), unreadable(2), entryRecord(3)],
        new MemoryStore(),
      )
      step(joiner.replica, { type: 'config', config }, joiner.out)
      return joiner
    }

    test('makes n1 ask for a snapshot when it joins', () => {
      const { sent } = joinerWithUnreadableEntry()
      expect(sent).toMatchObject([{ type: 'link-request', transfer: NEEDS_SNAPSHOT }])
    })

    test('is skipped if an operator makes n1 the only member', () => {
      const { replica, out } = joinerWithUnreadableEntry()
      const members = [{ ...self, serving: true, leaving: false }]
      step(replica, { type: 'config', config: { ...config, epoch: asEpoch(3), members, joining: null } }, out)
      expect(replica.serving).toBe(true)
      expect(describeDecodeFailure(replica)).toBeNull()
      expect(replica.log.commit.seq).toBe(3)
    })
  })

  test('does not matter if the store has applied it', () => {
    const store = new MemoryStore()
    store.setMeta({ applied: { epoch: asEpoch(1), seq: asSeq(2) } })
    const { replica } = restored([entryRecord(1), unreadable(2), entryRecord(3)], store)
    expect(describeDecodeFailure(replica)).toBeNull()
    expect(replica.log.last).toBe(3)
  })

  test('does not matter if it was truncated and written again', () => {
    const truncate: ReplicaRecord = { type: 'truncate', to: { epoch: asEpoch(1), seq: asSeq(1) } }
    const rewritten = [entryRecord(1), unreadable(2), truncate, entryRecord(2)]
    expect(describeDecodeFailure(restored(rewritten, new MemoryStore()).replica)).toBeNull()
  })

  test('never empties the store, even if log and store do not fit together', () => {
    const store = new MemoryStore()
    // The store has applied an entry 2 of epoch 2, but all entries of the log are of epoch 1.
    store.setMeta({ applied: { epoch: asEpoch(2), seq: asSeq(2) }, memberEpoch: asEpoch(2) })
    const { replica, added } = restored([entryRecord(1), unreadable(2), entryRecord(3)], store)
    expect(store.meta.applied.seq).toBe(2)
    expect(added).toHaveLength(0)
    expect(describeStoredData(replica)?.unreadable).toBe(2)
  })
})

describe('a store that ends before its log begins', () => {
  const reset: ReplicaRecord = { type: 'reset', to: { epoch: asEpoch(1), seq: asSeq(6) } }
  /** Restarts a replica whose store ends at seq 2. Its log has these records, and then entries 7 and 8. */
  const restoredAfter = (...records: ReplicaRecord[]) => {
    const store = new MemoryStore()
    store.setMeta({ applied: { epoch: asEpoch(1), seq: asSeq(2) }, memberEpoch: asEpoch(1) })
    return restored([...records, entryRecord(7), entryRecord(8)], store)
  }

  test.each([
    { log: 'has only entries', records: [] },
    { log: 'shows that the replica has served after a snapshot', records: [reset, MEMBER_RECORD] },
  ])('is set aside with the entries, and counts as damaged, if the log $log', ({ records }) => {
    const { setAside, damage } = restoredAfter(...records)
    expect(setAside).toEqual([{ cause: 'unopenable', entryCount: 2 }])
    expect(damage).toEqual([expect.stringMatching(/ends at seq 2, .* begins after 6/)])
  })

  test('does not count as damaged if a snapshot had just begun', () => {
    // A snapshot begins with a reset. No member record follows it, so the replica has not served since.
    const { setAside, damage } = restoredAfter(MEMBER_RECORD, reset)
    expect(setAside).toEqual([])
    expect(damage).toEqual([])
  })
})

function entryRecord(seq: number): ReplicaRecord {
  const entry = { epoch: asEpoch(1), seq: asSeq(seq), origin: null, writes: [], sessions: null }
  return { type: 'entries', entries: EntryBatch.of([entry]) }
}

/**
 * Checks that the replica holds the keys and versions that the chain had at the replica's commit point. If
 * the replica is receiving a snapshot, it checks the rows that were copied so far instead.
 */
function expectCommittedState(replica: Replica, committed: readonly Entry[], where: string): void {
  const { log, store, incoming } = replica
  const { seq, epoch } = log.commit
  if (seq > 0) expect(committed[seq - 1]?.epoch, where).toBe(epoch)
  if (incoming !== null) {
    expect(describeStoredData(replica), where).toBeNull()
    return checkCopiedRows(dumpStoreContent(store), (at) => committed[at - 1], where)
  }
  const versions = new Map<string, number>()
  for (const entry of committed.slice(0, seq)) {
    for (const { key, value } of entry.writes) {
      if (value === null) versions.delete(key)
      else versions.set(key, entry.seq)
    }
  }
  const items = store.scan({ prefix: asKey(''), after: null, limit: 1000 })
  expect(new Map(items.map(({ key, version }) => [key, version])), where).toEqual(versions)
}
