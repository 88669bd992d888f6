import { deterministicScriptTimer } from '../../../redis/lua/script-timer.ts'
import { ScriptCpuTimeBudget } from '../../../redis/lua/time-budget.ts'

/** Creates a deterministic time budget for one script. It does not depend on the machine's speed or load. */
export const countedTime = (): ScriptCpuTimeBudget => new ScriptCpuTimeBudget(deterministicScriptTimer())
