import { deterministicScriptTimer } from '../../../redis/lua/script-timer.ts'
import { TimeBudget } from '../../../redis/lua/time-budget.ts'

/** Creates a deterministic time budget for one script. It does not depend on the machine's speed or load. */
export const countedTime = (): TimeBudget => new TimeBudget(deterministicScriptTimer())
