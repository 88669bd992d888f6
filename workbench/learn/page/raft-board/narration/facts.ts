/** Turns the facts of one step into sentences. Servers that did the same thing share a sentence. */
import { listOf } from '../../../../../runtime/list-text.ts'
import { RAFT_RULES, type RaftRule, type RaftRuleName } from './rules.ts'

/**
 * A `routine` fact, such as a heartbeat, is shown only if the step has no other kind. The rules of `decisive`
 * facts are named before those of `news`.
 */
type Importance = 'decisive' | 'news' | 'routine'

/**
 * A statement about one server, in a form that also fits several: `{who} {votes|vote} for S3.` In the template,
 * `{who}` stands for the names of the servers, and `{a|b}` for a singular and a plural.
 */
interface Statement {
  readonly who: string
  readonly template: string
}

export interface Fact extends Statement {
  readonly rule: RaftRule
  readonly importance: Importance
}

export interface Narration {
  readonly sentences: readonly string[]
  /** The rules of Raft that explain the most important sentences. */
  readonly rules: readonly RaftRule[]
}

const RULES_MAX = 2

const factCreator =
  (importance: Importance) =>
  (who: string, template: string, rule: RaftRuleName): Fact => ({
    who,
    template,
    rule: RAFT_RULES[rule],
    importance,
  })

export const decisive = factCreator('decisive')
export const news = factCreator('news')
export const routine = factCreator('routine')

/** Returns the sentences and the rules of one step. `previous` holds the facts of the step before it. */
export function narrate(facts: readonly Fact[], previous: readonly Fact[]): Narration {
  const shown = chooseFacts(facts, previous)
  const ranked = [...shown.filter(({ importance }) => importance === 'decisive'), ...shown]
  return {
    sentences: mergeStatements(shown),
    rules: [...new Set(ranked.map(({ rule }) => rule))].slice(0, RULES_MAX),
  }
}

/** Leaves out routine facts if there are others, and repeated ones if there are new ones. */
function chooseFacts(facts: readonly Fact[], previous: readonly Fact[]): readonly Fact[] {
  const notable = facts.filter(({ importance }) => importance !== 'routine')
  if (notable.length > 0) return notable
  const fresh = facts.filter(({ template }) => !previous.some((fact) => fact.template === template))
  return fresh.length > 0 ? fresh : facts
}

/**
 * Returns one text for each template, in the order of their last use. So "S3 and S4 vote" follows "S4 becomes
 * a follower", although S3 has voted before that.
 */
export function mergeStatements(statements: readonly Statement[]): string[] {
  const templates = statements.map(({ template }) => template)
  return templates
    .filter((template, i) => i === templates.lastIndexOf(template))
    .map((template) => {
      const names = new Set(statements.filter((each) => each.template === template).map(({ who }) => who))
      return template
        .replaceAll('{who}', listOf([...names].sort()))
        .replace(/\{([^|}]*)\|([^}]*)\}/g, names.size === 1 ? '$1' : '$2')
    })
}

export const countEntries = (count: number): string => (count === 1 ? '1 entry' : `${count} entries`)
