import { type FaultPlan, validateFaultPlan } from './plan.ts'

/**
 * Serializes a plan as JSON. The replay command, the teaching page and the regression tests use this form.
 */
export const planToJson = (plan: FaultPlan): string => {
  const { actions, ...rest } = plan
  const lines = actions.map((action) => `    ${JSON.stringify(action)}`).join(',\n')
  // Each action gets one line. To append the actions, remove the closing brace after the other fields.
  const otherFields = JSON.stringify(rest, null, 2).slice(0, -'\n}'.length)
  return `${otherFields},\n  "actions": [${lines === '' ? '' : `\n${lines}\n  `}]\n}\n`
}

/**
 * Parses a plan, from `planToJson` or written by hand, and sorts its actions by time.
 *
 * @throws {RangeError} the text is not a valid plan. The message names the field and its allowed values.
 */
export function planFromJson(text: string): FaultPlan {
  let data: unknown
  try {
    data = JSON.parse(text)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new RangeError(`plan: not JSON: ${reason}`, { cause: error })
  }
  const plan = validateFaultPlan(data, 'plan')
  return { ...plan, actions: plan.actions.toSorted((a, b) => a.atMs - b.atMs) }
}
