/**
 * One scenario for each rule of Hermes. In a build without the rule (workbench/sim/broken/hermes-rules.ts),
 * the history is not linearizable. The comments in a scenario say what happens in such a build.
 *
 * A write sends an INV (invalidation) to all members, and a VAL (validation) once each has sent its ACK. All
 * scenarios use one key, whose value is 1 at the start.
 */
import assert from 'node:assert/strict'
import type { Stories } from '../leaderless/stage.ts'
import { HermesGroup, type HermesParcel } from './hermes-group.ts'

/** Runs a scenario, heals the group, and checks the history. Every member must then read `finalValue`. */
const story = (finalValue: number, run: (group: HermesGroup) => void) => async () => {
  const group = new HermesGroup()
  group.put('n1', 1)
  group.settle()
  run(group)
  group.heal()
  const reads = group.config.members.map(({ server }) => group.get(server))
  group.assertLinearizable()
  for (const read of reads) assert.equal(group.valueOf(read), String(finalValue))
}

const isOnLink =
  (from: string, to: string) =>
  (parcel: HermesParcel): boolean =>
    parcel.from === from && parcel.to === to

/** Delivers the INV of n1 to the others, and then their ACKs. Only the servers in `synced` sync between. */
function roundOfN1(group: HermesGroup, synced: readonly string[]): void {
  for (const name of ['n2', 'n3']) group.deliver('n1', name)
  group.sync(...synced)
  for (const name of ['n2', 'n3']) group.deliver(name, 'n1')
}

/** Drops n3, and tells all servers, including n3. */
function dropN3(group: HermesGroup): void {
  group.configure('n1 n2', group.names)
}

/**
 * Lets n3 join, copy the store of n2, and serve. Only the servers in `told` learn of that from the manager.
 */
function joinN3(group: HermesGroup, isLost: (parcel: HermesParcel) => boolean, told = group.names): void {
  group.configure('n1 n2 n3*', told)
  group.settle(isLost)
  assert.equal(group.core('n3').lastReport?.state, 'serving')
  group.configure('n1 n2 n3', told)
  group.settle(isLost)
}

export const HERMES_STORIES: Stories = {
  'a Hermes member answers a read only under its lease': story(2, (group) => {
    group.configure('n1 n2') // n3 does not hear that it was dropped
    group.put('n1', 2)
    group.settle()
    group.get('n3') // finds 1
  }),

  'a Hermes member drops the messages of other epochs': story(2, (group) => {
    dropN3(group)
    group.settle()
    joinN3(group, ({ to }) => to === 'n1', ['n2', 'n3'])
    group.put('n1', 2) // n1 does not know of n3, and waits only for n2
    group.deliver('n1', 'n2')
    group.sync('n1', 'n2')
    group.deliver('n2', 'n1')
    group.get('n3') // finds 1
  }),

  'an ACK waits for the sync of its write': story(1, (group) => {
    group.put('n1', 2)
    roundOfN1(group, ['n1'])
    group.cutPower('n2') // the put was answered, and is lost
  }),

  'the ACK of an older write waits for the sync of the newer one': story(1, (group) => {
    group.put('n2', 3)
    group.wire = []
    group.put('n1', 2) // n2 does not store 2, because its own write has a higher tag
    roundOfN1(group, ['n1', 'n3'])
    group.cutPower('n2') // n2 has neither write, although that of n1 was answered
  }),

  'the coordinator of a write answers after its own sync': story(1, (group) => {
    group.put('n1', 2)
    roundOfN1(group, ['n2', 'n3'])
    group.cutPower('n1') // the put was answered, and is lost
  }),

  'an overtaken write does not validate its key': story(3, (group) => {
    group.put('n1', 2)
    group.put('n2', 3)
    group.take('n2', 'n3')
    group.deliver('n2', 'n1')
    roundOfN1(group, group.names)
    group.deliver('n1', 'n3')
    group.get('n1') // finds 3, which n3 does not have
    group.get('n3') // finds 2
  }),

  'an ACK says whether its sender has a higher tag': story(21, (group) => {
    group.put('n1', 10)
    group.put('n2', 20)
    const late = group.take('n2', 'n1')
    group.deliver('n2', 'n3')
    roundOfN1(group, group.names) // n1 validates 10
    group.increment('n1', 1)
    group.take('n1', 'n2')
    group.deliverLate(late)
    group.sync('n1')
    group.deliver('n1', 'n2')
    group.deliver('n3', 'n2')
    group.get('n2') // finds 20, and then the increment writes 11
  }),

  'a write adds more to the counter than a read-modify-write': story(11, (group) => {
    group.put('n1', 10)
    group.increment('n2', 1) // wins the tie by its position and writes 2, so the put is lost
  }),

  'an older read-modify-write gets no ACK': story(12, (group) => {
    group.increment('n2', 10)
    group.wire = []
    group.increment('n1', 1)
    roundOfN1(group, group.names) // both increments commit on top of 1
  }),

  'a new epoch forgets all ACKs': story(12, (group) => {
    group.increment('n1', 1)
    group.increment('n3', 10)
    group.sync('n1')
    group.deliver('n1', 'n2')
    group.sync('n2')
    group.deliver('n2', 'n1')
    group.deliver('n3', 'n2')
    group.wire = []
    dropN3(group) // n1 commits 2 with the old ACK, and then n2 replays 11
  }),

  'a member sends no ACK for a replay of its own open read-modify-write': story(12, (group) => {
    const hasVal = ({ message }: HermesParcel) => message.type === 'batch' && message.vals.length > 0
    const isLost = (parcel: HermesParcel) =>
      isOnLink('n3', 'n1')(parcel) || (parcel.to === 'n1' && hasVal(parcel))
    group.increment('n1', 1)
    group.settle(isLost)
    group.configure('n1 n2 n3') // n2 replays the increment and commits it, but n1 does not hear of that
    group.settle(isLost)
    group.increment('n2', 10) // aborts the round of n1, which then increments a second time
    group.settle(isLost)
  }),

  'a client is not told that its read-modify-write was aborted': story(2, (group) => {
    group.increment('n1', 1)
    group.deliver('n1', 'n2')
    group.put('n3', 30)
    group.deliver('n3', 'n1') // n1 says that the increment has certainly failed
    group.wire = []
    group.configure('n2', group.names) // n2 replays the increment
  }),

  'an invalid key is copied as invalid': story(2, (group) => {
    dropN3(group)
    group.settle()
    group.put('n2', 2)
    joinN3(group, ({ from, to }) => from === 'n1' || to === 'n1') // so n2 cannot send its INV
    group.get('n3') // finds 2, which n1 does not have
    group.get('n1') // finds 1
  }),

  'a new Hermes member empties its store': story(1, (group) => {
    group.put('n3', 2)
    group.sync('n3')
    group.wire = []
    dropN3(group)
    joinN3(group, () => false)
    group.get('n3') // finds 2, which nobody else will ever have
  }),

  'a copy begins again after a member has returned alone': story(2, (group) => {
    dropN3(group)
    group.configure('n1 n2 n3*')
    group.settle()
    group.put('n2', 2)
    group.sync('n2')
    group.cutPower('n2', ['n3']) // 2 is now valid at n2, and n3 has copied 1
    group.settle()
    group.configure('n2 n3')
  }),

  'the tag of a Hermes write names the epoch': story(3, (group) => {
    const isLost = isOnLink('n2', 'n1') // so n1 cannot replay
    group.put('n3', 2)
    group.deliver('n3', 'n1')
    group.wire = []
    dropN3(group)
    joinN3(group, isLost)
    group.put('n3', 3) // gets the same tag as the put of 2, so its VAL validates 2 at n1
    group.settle(isLost)
  }),
}
