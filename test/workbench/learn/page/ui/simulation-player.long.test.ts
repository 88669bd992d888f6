/** A scenario must give the same run whether a visitor plays it, steps through it, or rewinds in between. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import type { BoardScenario } from '../../../../../workbench/learn/page/chapters/chapter.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { SimulationPlayer } from '../../../../../workbench/learn/page/ui/run/simulation-player.ts'

const FRAME_MS = 50
/** The longest time for which a visitor should watch before the next stop. */
const PLAY_MS_MAX = 7000
/** The callback of the animation frame that the player has requested last. */
let draw: ((now: number) => void) | null = null

beforeEach(() => {
  vi.spyOn(performance, 'now').mockReturnValue(0)
  vi.stubGlobal('requestAnimationFrame', (callback: (now: number) => void) => {
    draw = callback
  })
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

/** Presses Play, and draws frames until the run pauses by itself. */
async function play(player: SimulationPlayer): Promise<void> {
  player.play()
  for (let now = FRAME_MS; player.playing; now += FRAME_MS) {
    if (now > PLAY_MS_MAX) throw new Error('the next stop takes too long')
    draw?.(now)
    await new Promise((resolve) => setImmediate(resolve))
  }
}

/** The ways in which a visitor can get from one stop to the next one, which is at `toMs`. */
const WAYS_TO_ADVANCE: Readonly<Record<string, (player: SimulationPlayer, toMs: number) => Promise<void>>> = {
  played: play,
  stepped: async (player, toMs) => {
    while (player.nowMs < toMs) await player.step()
  },
  rewound: async (player, toMs) => {
    // Go to the end, then back to an earlier time, and then forward to the stop.
    for (const atMs of [Infinity, toMs / 2, toMs]) await player.seek(atMs)
  },
}

/** The history of the clients, and the verdict on it. */
const outcomeOn = (board: Board | null) => ({
  clients: board?.view.clients,
  verdict: board?.verdict,
})

/** Runs the actions of a scenario without a player. */
const plainRun = ({ options, actions }: BoardScenario, untilMs: number) =>
  Board.open(
    options,
    actions.filter(({ atMs }) => atMs <= untilMs),
    { untilMs },
  )

/** The guide's scenarios that run on a board, which is a simulated cluster. */
const SCENARIOS = CHAPTERS.flatMap(({ id, scenarios }) =>
  scenarios.flatMap((scenario) =>
    scenario.kind === 'board' ? [{ name: `${id}: ${scenario.title}`, scenario }] : [],
  ),
)

test.each(SCENARIOS)(
  '$name has the same stops and outcome when played, stepped or rewound',
  async ({ scenario }) => {
    const player = new SimulationPlayer()
    await player.loadGuidedRun(scenario, 0)
    expect(player.error).toBeNull()
    const [firstMs = 0, ...laterMs] = player.guidedRun?.stops.map(({ atMs }) => atMs) ?? []
    expect(laterMs, 'the stops after the first').not.toEqual([])
    const plain = await plainRun(scenario, player.timeline.spanMs)
    expect(plain.verdict.conclusion).toBe(scenario.expect.verdict)
    for (const [name, advance] of Object.entries(WAYS_TO_ADVANCE)) {
      await player.goTo(firstMs)
      for (const toMs of laterMs) {
        await advance(player, toMs)
        expect(player.nowMs, name).toBe(toMs)
      }
      expect(outcomeOn(player.board), name).toEqual(outcomeOn(plain))
    }
  },
)

test('a guided run that the visitor changes loses its stops, but still runs its later actions', async () => {
  const scenario = SCENARIOS.find((each) => each.scenario.id === 'old-clean')?.scenario
  if (scenario === undefined) throw new Error('chapter 7 has changed')
  const player = new SimulationPlayer()
  // This caches a recording. The visitor's action changes its board, so the second load must not reuse it.
  player.prepare(scenario)
  await player.loadGuidedRun(scenario, 0)
  // A clock rate of 1 changes nothing, but any action of the visitor ends the guided run.
  await player.act({ type: 'skew', node: 'n3', rate: 1 })
  expect(player.guidedRun).toBeNull()
  while (player.nowMs < scenario.untilMs) await player.step()
  const scriptedActions = player.board?.actions.filter(({ action }) => action.type !== 'skew')
  expect(scriptedActions).toMatchObject(scenario.actions)
  expect(player.board?.verdict.conclusion).toBe('not-linearizable')
  // Loading the scenario again must give its original actions, without the one that the visitor added.
  await player.loadGuidedRun(scenario, 0)
  expect(player.board?.actions).toMatchObject(scenario.actions)
})
