import { countingTimer } from '../../../redis/lua/script-timer.ts'
import { TimeBudget } from '../../../redis/lua/time-budget.ts'

/** Makes the time for one script. It does not depend on the machine, or on what else the machine does. */
export const countedTime = (): TimeBudget => new TimeBudget(countingTimer())
