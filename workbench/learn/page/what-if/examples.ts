/**
 * For each rule, a run that goes wrong without the rule, and is correct with it.
 * test/workbench/learn/page/what-if/examples.full.test.ts replays them.
 */
import type { TimedVisitorAction } from '../board/action.ts'
import { type BoardRun, createBoardRun, switchRule } from '../board/board-run.ts'
import type { GuidedRunScript } from '../board/guided-run.ts'
import type { RuleName } from '../board/rules.ts'
import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedAction,
  timedCrashAction,
  timedGetAction,
  timedLinkCutAction,
  timedLinkSlowdownAction,
  timedPutAction,
} from '../chapters/actions.ts'
import { CHAPTERS } from '../chapters/chapters.ts'

type Example = Pick<GuidedRunScript, 'options' | 'actions' | 'untilMs'>

const WRITE_A = timedPutAction(0, 'client-1', 'x', 'A')

/** With the seeds of the examples about Raft, the coordinators lead in this order. */
const FIRST_LEADER = 'coordinator-2'
const SECOND_LEADER = 'coordinator-1'
const THIRD_COORDINATOR = 'coordinator-3'

const createZnode = (ms: number, path: string): TimedVisitorAction =>
  timedAction(ms, { type: 'znode', op: { type: 'create', path, data: '' } })

/** Drops the copy of the second write that n2 sends to this server. */
const dropCopy = (to: string): TimedVisitorAction =>
  timedAction(1070, {
    type: 'message',
    message: { from: 'n2', to, kind: 'abd-store', ordinal: 2 },
    do: 'drop',
  })

/** The examples of the rules that no chapter leaves out on the board. */
const EXAMPLES: Readonly<Partial<Record<RuleName, Example>>> = {
  // The lease of n3 ends. Then n1, where B is still dirty, asks n3 what is committed.
  'tail-without-lease': {
    options: { exactlyOnce: true },
    actions: [
      WRITE_A,
      ...COORDINATOR_NAMES.map((coordinator) => timedLinkCutAction(1000, 'n3', coordinator)),
      timedLinkSlowdownAction(2700, 'n2', 'n1', 50),
      timedPutAction(2800, 'client-1', 'x', 'B'),
      timedGetAction(3000, 'client-2', 'x', 'n1'),
    ],
    untilMs: SCENARIO_START_MS + 3500,
  },
  // The acknowledgement of B is slow, and reaches n1 after the epoch has changed.
  'no-fence': {
    options: { exactlyOnce: true },
    actions: [
      WRITE_A,
      timedLinkSlowdownAction(900, 'n2', 'n1', 75),
      timedPutAction(1000, 'client-1', 'x', 'B'),
      timedAction(1200, { type: 'drain', node: 'n3' }),
    ],
    untilMs: SCENARIO_START_MS + 3500,
  },
  // Over the slow links, each follower becomes a candidate before it hears that the other one is.
  'votes-twice': {
    options: { seed: 1 },
    actions: [
      timedAction(0, { type: 'pause', node: FIRST_LEADER }),
      timedLinkSlowdownAction(200, SECOND_LEADER, THIRD_COORDINATOR, 20),
      timedLinkSlowdownAction(200, THIRD_COORDINATOR, SECOND_LEADER, 20),
    ],
    untilMs: SCENARIO_START_MS + 6000,
  },
  // The first leader is cut off, and grows a long log. The second one commits entries, and dies.
  'longest-log': {
    // With this seed, the visitor's session is at the first leader.
    options: { seed: 7 },
    actions: [
      createZnode(0, '/a'),
      timedLinkCutAction(500, FIRST_LEADER, SECOND_LEADER),
      timedLinkCutAction(500, FIRST_LEADER, THIRD_COORDINATOR),
      ...Array.from({ length: 40 }, (_, i) => createZnode(500, `/a${i}`)),
      timedAction(700, { type: 'pause', node: FIRST_LEADER }),
      timedCrashAction(2500, SECOND_LEADER),
      timedAction(2500, { type: 'resume', node: FIRST_LEADER }),
      timedAction(2500, { type: 'heal-all' }),
    ],
    untilMs: SCENARIO_START_MS + 5000,
  },
  // Only n2 gets B. A read at n2 finds it. A read at n1 does not hear from n2 in time, and misses it.
  'no-write-back': {
    options: { replication: 'abd' },
    actions: [
      WRITE_A,
      timedGetAction(500, 'client-2', 'x', 'n2'),
      timedPutAction(1000, 'client-1', 'x', 'B'),
      timedGetAction(1040, 'client-2', 'x', 'n2'),
      dropCopy('n1'),
      dropCopy('n3'),
      timedLinkSlowdownAction(1120, 'n2', 'n1', 40),
      timedLinkSlowdownAction(1120, 'n2', 'n3', 40),
      timedGetAction(1200, 'client-2', 'x', 'n1'),
    ],
    untilMs: SCENARIO_START_MS + 1500,
  },
}

/** Returns the example without the rule, at its end. Its actions count as the visitor's own. */
export function exampleRun(rule: RuleName): BoardRun {
  const example =
    EXAMPLES[rule] ??
    CHAPTERS.flatMap(({ scenarios }) => scenarios.filter((scenario) => scenario.kind === 'board')).find(
      ({ options }) => options.mutant === rule,
    )
  if (example === undefined) throw new Error(`the rule ${rule} has no example`)
  const { options, actions, untilMs } = example
  return switchRule(createBoardRun({ options, actions, atMs: untilMs }), rule)
}
