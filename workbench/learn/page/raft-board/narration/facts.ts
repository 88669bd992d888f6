/** Turns the facts of one step into sentences. Servers that did the same thing share a sentence. */
import { listOf } from '../../../../../runtime/list-text.ts'
import { RAFT_RULES, type RaftRule, type RaftRuleName } from './rules.ts'

/**
 * How much a fact matters to the reader.
 * - `decisive`, such as a won election: it is always shown, and its rule is named first.
 * - `news`, such as a stored entry: it is always shown.
 * - `routine`, such as a heartbeat: it is shown only if all facts of the step are routine.
 */
type Importance = 'decisive' | 'news' | 'routine'

/**
 * A statement about one server, in a form that also fits several: `{who} {votes|vote} for S3.` In the
 * template, `{who}` stands for the names of the servers, and `{a|b}` for a singular and a plural.
 */
interface Statement {
  /** The name of the server, or '' if the statement is about no particular server. */
  readonly who: string
  readonly template: string
}

/** Something that happened in a step, with the rule of Raft that explains it. */
export interface Fact extends Statement {
  readonly rule: RaftRule
  readonly importance: Importance
}

export interface Narration {
  readonly sentences: readonly string[]
  /** The rules of Raft that explain the most important sentences. */
  readonly rules: readonly RaftRule[]
}

/** The narration of one step names at most this many rules. */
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

/** Returns the facts that are not routine. If all are routine, it prefers those that `previous` lacks. */
function chooseFacts(facts: readonly Fact[], previous: readonly Fact[]): readonly Fact[] {
  const notable = facts.filter(({ importance }) => importance !== 'routine')
  if (notable.length > 0) return notable
  const fresh = facts.filter(({ template }) => !previous.some((fact) => fact.template === template))
  return fresh.length > 0 ? fresh : facts
}

/**
 * Merges the statements with the same template into one text, at the position of the last of them. So "S3
 * votes", "S4 becomes a follower", "S4 votes" give "S4 becomes a follower", "S3 and S4 vote".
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

export const entryCountText = (count: number): string => (count === 1 ? '1 entry' : `${count} entries`)
