/** Says how the runs of the interactive cluster (`TouchFigure`) begin. */
import { isLeaderless } from '../../../../protocol/replication.ts'
import type { TimedVisitorAction } from '../board/action.ts'
import { type BoardRun, createBoardRun } from '../board/board-run.ts'
import type { BoardOptions } from '../board/options.ts'
import { WRITING_CLIENT_NAME } from '../essay/scenarios.ts'

const FIRST_WRITE: TimedVisitorAction = {
  atMs: 0,
  action: { type: 'client', client: WRITING_CLIENT_NAME, op: { type: 'put', key: 'x', value: 'A' } },
}

/** Every server has the first write by this time. */
const FIRST_WRITE_DONE_MS = 600

/** Returns a new run, in which all servers already have A. By default, it is a chain that keeps all rules. */
export const initialRun = (options: Partial<BoardOptions> = {}): BoardRun =>
  createBoardRun({
    // Exactly-once writes let the writer repeat a write that it has sent to a dead head.
    options: { exactlyOnce: !isLeaderless(options.replication ?? 'craq'), ...options },
    actions: [FIRST_WRITE],
    atMs: FIRST_WRITE_DONE_MS,
  })
