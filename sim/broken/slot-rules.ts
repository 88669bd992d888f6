/** The rules by which slots move between chains (ARCHITECTURE §3.4), each with the way to leave it out. */
import { writingAfterGivingUp } from './broken-replica.ts'
import type { BrokenRule } from './rule.ts'

/** Moves, and what makes them difficult. */
const FAULTS = 'slot-moves,crash,pause,partition,link-break,client-crash'

/** Scopes of `catenary explore move` in which each chain has one member. */
const ALONE = '--members 1 --targets 1'
const POWER_CUT = `${ALONE} --writes 0 --power-cuts 1`

export const SLOT_RULES = {
  'moved-before-whole': {
    rule: 'a chain gets slots only once all of its members hold them as they were given up',
    source: {
      file: 'coordinator/manager/slot-moves.ts',
      find: 'return took?.move === move.number && took.epoch === from.epoch',
      replace: 'return took !== undefined || move.number > 0',
      noticed: { by: 5, within: 30 },
      faults: FAULTS,
    },
  },
  'whole-before-given-up': {
    rule: 'a copy of slots is whole only once the old chain has given them up for good',
    source: {
      file: 'chain/slots/slot-source.ts',
      find: '(isUpToDate && given !== null && {',
      replace: '(isUpToDate && {',
      noticed: { by: 8, within: 30 },
      faults: FAULTS,
    },
  },
  'writes-after-giving-up': {
    rule: 'a chain takes no writes in slots that it has given up',
    replica: { step: writingAfterGivingUp },
    source: {
      file: 'chain/slots/slot-owner.ts',
      find: '!touchesGiven(replica, command)) return false',
      replace: '!touchesGiven(replica, command) || replica.log.isDirty(GIVEN_KEY)) return false',
      noticed: { by: 45, within: 60 },
      faults: FAULTS,
    },
  },
  'deleted-before-moved': {
    rule: 'a chain deletes slots that it has given up only once they belong to another chain',
    source: {
      file: 'chain/slots/slot-target.ts',
      find: 'slot !== null && !rangesHave(config.slots, slot)',
      replace: 'slot !== null && !rangesHave(config.moving === undefined ? config.slots : [], slot)',
      noticed: { by: 170, within: 200 },
      faults: FAULTS,
    },
  },
  'versions-go-back': {
    rule: 'versions in slots that a chain takes over are greater than all that the old chain gave',
    source: {
      file: 'chain/slots/slot-target.ts',
      find: 'page.isLast ? Math.max(newestShift(replica), page.version) : newestShift(replica)',
      replace: 'newestShift(replica)',
      noticed: { by: 5, within: 30 },
      faults: FAULTS,
    },
  },
  'takes-early': {
    rule: 'a chain serves slots only once its configuration has them',
    source: {
      file: 'chain/slots/slot-owner.ts',
      find: '!keys.every((key) => rangesHave(config.slots, slotOf(key)))',
      replace: '!keys.every((key) => rangesHave(config.slots, slotOf(key))) && !areToCome(replica, keys)',
      noticed: { exploring: `${ALONE} --writes 0` },
    },
  },
  'reads-after-giving-up': {
    rule: 'a member asks the new chain before it answers a read in slots that it has given up',
    source: {
      file: 'chain/slots/slot-owner.ts',
      find: 'if (read.isConfirmed)',
      replace: 'if (true)',
      noticed: { exploring: `${ALONE} --writes 0` },
    },
  },
  'unwritten-after-taking': {
    rule: 'the new chain says that it has not written slots only while they are not its own',
    source: {
      file: 'chain/slots/slot-reads.ts',
      find: 'const move = replica.config?.moving',
      replace: "const move = { number: asked.move, from: 'c0', to: replica.chain }",
      noticed: { exploring: `${ALONE} --reads 1 --retries 0` },
    },
  },
  'give-up-is-clean': {
    rule: 'the entry that gives slots up counts for reads before a member knows that it has committed',
    source: {
      file: 'chain/slots/slot-owner.ts',
      find: '!touchesGiven(replica, command)) return committedVersion',
      replace: '!touchesGiven(replica, command) || replica.log.isDirty(GIVEN_KEY)) return committedVersion',
      noticed: { exploring: '--members 3 --targets 1 --reads 1 --retries 0 --crashes 0' },
    },
  },
  'map-first': {
    rule: 'the last page of slots waits until the entry that gives them up has committed',
    source: {
      file: 'chain/slots/slot-source.ts',
      find: 'given !== null && replica.log.isDirty(GIVEN_KEY)',
      replace: 'false',
      noticed: { exploring: '--targets 1 --retries 0 --crashes 0' },
    },
  },
  'map-without-epoch': {
    rule: 'slots change their chain only in the epoch in which the old chain has given them up',
    source: {
      file: 'coordinator/manager/slot-moves.ts',
      find: ' && took.epoch === from.epoch',
      replace: '',
      noticed: { exploring: `${ALONE} --power-cuts 1 --hasty 1 --retries 0` },
    },
  },
  'trusts-its-log': {
    rule: 'the configuration decides who owns a slot, and not what the log has left in the store',
    source: {
      file: 'chain/slots/slot-owner.ts',
      find: '!keys.every((key) => rangesHave(config.slots, slotOf(key)))',
      replace:
        '!keys.every((key) => rangesHave(config.slots, slotOf(key)) || (!config.moving && replica.store.get(key)))',
      noticed: { exploring: POWER_CUT },
    },
  },
  'deleted-before-durable': {
    rule: 'the old chain keeps its copy until the new one has the slots on every disk',
    source: {
      file: 'chain/slots/slot-report.ts',
      find: 'out.isSynced?.() === true',
      replace: 'true',
      noticed: { exploring: POWER_CUT },
    },
  },
  'results-not-durable': {
    rule: 'a move ends only once the old chain has the results of its writes on every disk',
    source: {
      file: 'chain/slots/slot-report.ts',
      find: 'return isOnDisk ? took',
      replace: 'return isOnDisk || took.version === undefined ? took', // only the new chain names a version
      noticed: { exploring: `${ALONE} --power-cuts 1` },
    },
  },
  'page-of-another-incarnation': {
    rule: 'a page of slots counts only in the epoch in which it was asked for',
    source: {
      file: 'chain/slots/slot-target.ts',
      find: 'page.askedIn !== config?.epoch',
      replace: 'false',
      noticed: { exploring: '--members 1 --writes 0 --power-cuts 1' },
    },
  },
  'take-twice': {
    rule: 'each page of slots is taken once, and only while they move',
    source: {
      file: 'chain/slots/slot-target.ts',
      find: 'if (page.askedIn !== config?.epoch) return',
      replace:
        'if (page.askedIn !== config?.epoch) return appendAtHead(replica, { origin: null, writes: page.items, sessions: null }, out)',
      noticed: { exploring: '--targets 1 --writes 0 --hasty 1' },
    },
  },
  'retry-elsewhere': {
    rule: 'a write in doubt goes to the new chain only once the old one has refused it',
    source: {
      file: 'client/core/tries.ts',
      find: 'request.settles = isMoved &&',
      replace: 'request.settles = false &&',
      noticed: { exploring: ALONE },
    },
  },
  'forgets-never': {
    rule: 'a chain remembers that it has refused a write in doubt',
    source: {
      file: 'chain/write-path.ts',
      find: 'const origin = write.identity === null ?',
      replace: "const origin = write.identity === null || command.type === 'settle' ?",
      noticed: { exploring: `${ALONE} --moves 2` },
    },
  },
  'never-unsaid': {
    rule: 'a chain says that it refuses a write in doubt only once that has committed',
    source: {
      file: 'chain/write-path.ts',
      find: 'addWaiter(replica, seq, { request: write.request, result: outcome.result })',
      replace:
        "if (command.type === 'settle') out.reply(write.request, outcome.result); else addWaiter(replica, seq, { request: write.request, result: outcome.result })",
      noticed: { exploring: '--targets 1 --crashes 0' },
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
