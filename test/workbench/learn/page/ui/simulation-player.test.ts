import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import type { GuidedRunScript } from '../../../../../workbench/learn/page/board/guided-run.ts'
import { SimulationPlayer } from '../../../../../workbench/learn/page/ui/run/simulation-player.ts'

/** The ids of the animation frames that are requested and not cancelled. */
const frames = new Set<number>()

beforeEach(() => {
  let lastId = 0
  frames.clear()
  vi.stubGlobal('requestAnimationFrame', () => {
    frames.add(++lastId)
    return lastId
  })
  vi.stubGlobal('cancelAnimationFrame', (id: number) => frames.delete(id))
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

test('a run that is paused and played again before the next frame has one frame loop', () => {
  const player = new SimulationPlayer()
  player.board = {} as Board // a stand-in is enough, because no frame is ever drawn
  player.play()
  player.pause()
  player.play()
  expect(frames.size).toBe(1)
})

test('a guided run whose recording has failed is recorded again', async () => {
  const script = { options: {}, actions: [], stops: [], untilMs: 0 } as unknown as GuidedRunScript
  const open = vi.spyOn(Board, 'open').mockRejectedValue(new Error('failed'))
  const player = new SimulationPlayer()
  expect(await player.prepare(script)).toBeNull()
  await player.prepare(script)
  expect(open, 'each recording opens a board').toHaveBeenCalledTimes(2)
})
