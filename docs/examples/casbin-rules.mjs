// Runs casbin on a mirror. Once a change of the rules has been acknowledged, the very next check in every
// instance obeys it. docs/using/FLAGS-AND-PERMISSIONS.md shows how to use this file.
//
// The value of each key is one rule, such as ["p","admin","data","read"] or ["g","alice","admin"].
import { newEnforcer, newModel, newModelFromString } from 'casbin'

/**
 * Returns an object whose `enforce` checks a request against the current rules. It refuses the request if it
 * cannot know them: in an outage, and while the mirror has no copy.
 *
 * @param model - a casbin model, or its text.
 * @param options.onError - is told why the rules are unknown, and of each value that is not a rule.
 * @param options.timeoutMs - how long a check waits for the store. Default: the client's.
 */
export async function mirroredEnforcer(mirror, model, { onError = warn, ...syncOptions } = {}) {
  const template = typeof model === 'string' ? newModelFromString(model) : model

  // An enforcer is never modified, but replaced by the first check after a change. Its `loadPolicy` would
  // first clear the rules, and so refuse permitted requests while it runs.
  let enforcer = null
  const invalidate = () => {
    enforcer = null
  }
  mirror.on('change', invalidate).on('reset', invalidate)

  return {
    async enforce(...request) {
      try {
        // After this barrier, the copy has every acknowledged write, and `invalidate` has run.
        await mirror.sync(syncOptions)
        enforcer ??= buildEnforcer(mirror, copyModel(template), onError)
      } catch (error) {
        onError(error)
        return false
      }
      return (await enforcer).enforceSync(...request)
    },
  }
}

/** Copies a model's definitions. Each enforcer needs its own model, because casbin keeps the rules there. */
function copyModel(template) {
  const model = newModel()
  for (const [section, definitions] of template.model)
    for (const [name, { value }] of definitions) model.addDef(section, name, value)
  return model
}

/** Reads all rules without an `await` in between, so that it never sees half of a transaction. */
function buildEnforcer(mirror, model, onError) {
  const rules = mirror.keys().flatMap((key) => {
    try {
      return [parseRule(mirror.peek(key), model)]
    } catch (cause) {
      if (canRulesForbid(model))
        throw new Error(`the rule ${JSON.stringify(key)} cannot be read: ${cause.message}`, { cause })
      onError(new Error(`the rule ${JSON.stringify(key)} is left out: ${cause.message}`, { cause }))
      return []
    }
  })
  // The model's `addPolicy` would search all earlier rules for each new one.
  const loadPolicy = () => {
    for (const { definition, fields } of rules) definition.policy.push(fields)
  }
  return newEnforcer(model, { loadPolicy })
}

/** Whether a rule may forbid something, so that leaving it out could permit a request. */
function canRulesForbid({ model }) {
  return model.get('e').get('e').value.includes('deny') || /!|false/.test(model.get('m').get('m').value)
}

function parseRule(value, model) {
  if (!Array.isArray(value) || !value.every((field) => typeof field === 'string'))
    throw new Error('it is not an array of strings')
  const [type, ...fields] = value
  const definition = model.model.get('p').get(type) ?? model.model.get('g')?.get(type)
  if (definition === undefined) throw new Error(`the model has no rules of the type ${type}`)
  if (fields.length !== definition.value.split(',').length)
    throw new Error(`it does not match "${type} = ${definition.value}"`)
  return { definition, fields }
}

function warn(error) {
  console.warn(`casbin: ${error.message}`)
}
