/** A scenario must give the same run whether a visitor plays it, steps through it, or rewinds in between. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { InteractiveSimulation } from '../../../../../workbench/learn/page/board/board.ts'
import type { SimulatedClusterScenario } from '../../../../../workbench/learn/page/chapters/chapter.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { SimulationPlayer } from '../../../../../workbench/learn/page/ui/run/simulation-player.ts'

const FRAME_MS = 50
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
async function play(runner: SimulationPlayer): Promise<void> {
  runner.play()
  for (let now = FRAME_MS; runner.playing; now += FRAME_MS) {
    if (now > 7000) throw new Error('the next stop takes too long')
    draw?.(now)
    await new Promise((resolve) => setImmediate(resolve))
  }
}

const WAYS: Readonly<Record<string, (runner: SimulationPlayer, toMs: number) => Promise<void>>> = {
  played: play,
  stepped: async (runner, toMs) => {
    while (runner.nowMs < toMs) await runner.step()
  },
  scrubbed: async (runner, toMs) => {
    for (const atMs of [Infinity, toMs / 2, toMs]) await runner.seek(atMs)
  },
}

/** The history of the clients, and the verdict on it. */
const seenOn = (board: InteractiveSimulation | null) => ({
  clients: board?.view.clients,
  verdict: board?.verdict,
})

/** Runs the actions of a scenario without a player. */
const plainRun = ({ options, actions }: SimulatedClusterScenario, untilMs: number) =>
  InteractiveSimulation.open(
    options,
    actions.filter(({ atMs }) => atMs <= untilMs),
    { untilMs },
  )

const SCENARIOS = CHAPTERS.flatMap(({ id, scenarios }) =>
  scenarios.flatMap((scenario) =>
    scenario.kind === 'board' ? [{ name: `${id}: ${scenario.title}`, scenario }] : [],
  ),
)

test.each(SCENARIOS)('$name has one outcome, and every way meets every stop', async ({ scenario }) => {
  const runner = new SimulationPlayer()
  await runner.loadTold(scenario, 0)
  expect(runner.error).toBeNull()
  const [firstMs = 0, ...laterMs] = runner.told?.stops.map(({ atMs }) => atMs) ?? []
  const plain = await plainRun(scenario, runner.history.spanMs)
  expect(plain.verdict.conclusion).toBe(scenario.expect.verdict)
  for (const [name, way] of Object.entries(WAYS)) {
    await runner.goTo(firstMs)
    for (const toMs of laterMs) {
      await way(runner, toMs)
      expect(runner.nowMs, name).toBe(toMs)
    }
    expect(seenOn(runner.board), name).toEqual(seenOn(plain))
  }
})

test('a story that the visitor changes loses its stops, and no step passes its later actions', async () => {
  const scenario = SCENARIOS.find((each) => each.scenario.id === 'old-clean')?.scenario
  if (scenario === undefined) throw new Error('chapter 7 has changed')
  const runner = new SimulationPlayer()
  runner.prepare(scenario)
  await runner.loadTold(scenario, 0)
  await runner.act({ type: 'skew', node: 'n3', rate: 1 })
  expect(runner.told).toBeNull()
  while (runner.nowMs < scenario.untilMs) await runner.step()
  const done = runner.board?.actions.filter(({ action }) => action.type !== 'skew')
  expect(done).toMatchObject(scenario.actions)
  expect(runner.board?.verdict.conclusion).toBe('not-linearizable')
  // Loading the scenario again must give its original actions, without the one that the visitor added.
  await runner.loadTold(scenario, 0)
  expect(runner.board?.actions).toMatchObject(scenario.actions)
})
