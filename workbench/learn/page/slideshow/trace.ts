/**
 * Converts a run of a student's replicas (workbench/learn/grade) to frames for the page, and to a text for a
 * URL.
 */

import { decodeBase64UrlJson, encodeBase64UrlJson } from '../board/base64url.ts'
import type { SlideshowFrame, SlideshowMessageArrow, SlideshowNode } from './frame.ts'
import { createSlideshowNode } from './slideshow-builder.ts'

interface RunTrace {
  /** A title such as `lab 3, failures`. */
  readonly title: string
  /** The property that does not hold, and why, in words. */
  readonly failure: string
  /** The grader's description of each step. */
  readonly steps: readonly string[]
}

const FORMAT_VERSION = '1'
/** The longest encoded trace, in characters. */
const URL_LENGTH_MAX = 200_000
const STEPS_MAX = 2_000
/** The text of a step or of the failure is cut to this length in a URL. */
const TEXT_LENGTH_MAX = 2_000

/**
 * Returns the format version, a dot, and the trace as JSON in base64url. If the run is too long for a URL,
 * only its last steps are kept.
 */
export function encodeRunTraceForUrl({ title, failure, steps }: RunTrace): string {
  const kept = steps.slice(-STEPS_MAX).map((step) => step.slice(0, TEXT_LENGTH_MAX))
  for (;;) {
    const text = `${FORMAT_VERSION}.${encodeBase64UrlJson([title, failure.slice(0, TEXT_LENGTH_MAX), kept])}`
    if (text.length <= URL_LENGTH_MAX || kept.length === 0) return text
    // Remove the oldest quarter of the steps, and try again.
    kept.splice(0, Math.ceil(kept.length / 4))
  }
}

/** Decodes the result of `encodeRunTraceForUrl`. It accepts any text and never throws. */
export function decodeRunTraceFromUrl(text: string): RunTrace | { readonly error: string } {
  const damaged = {
    error: 'This link to a run is damaged: a part of it may be missing. Grade the file again, with --link.',
  }
  if (text.length > URL_LENGTH_MAX || !text.startsWith(`${FORMAT_VERSION}.`)) return damaged
  const data = decodeBase64UrlJson(text.slice(FORMAT_VERSION.length + 1))
  if (!Array.isArray(data) || data.length !== 3) return damaged
  const [title, failure, steps]: readonly unknown[] = data
  if (typeof title !== 'string' || typeof failure !== 'string' || !Array.isArray(steps)) return damaged
  if (steps.length > STEPS_MAX || !steps.every((step) => typeof step === 'string')) return damaged
  return { title, failure, steps }
}

/**
 * Patterns that extract the sender and the receiver from a step's text. A link holds only these texts, as the
 * grader prints them, so the patterns must follow its wording. Steps that match none get no arrow.
 */
const MESSAGE_STEP_PATTERNS: readonly {
  readonly pattern: RegExp
  readonly outcome: SlideshowMessageArrow['outcome']
}[] = [
  { pattern: /^(?<from>\S+) asks (?<to>\S+): (?<label>.*)$/s, outcome: 'delivered' },
  { pattern: /^(?<from>\S+) -> (?<to>\S+): (?<label>.*)$/s, outcome: 'delivered' },
  { pattern: /^\s+(?<from>\S+) answers #(?<request>\d+)(?<label>.*)$/s, outcome: 'delivered' },
  { pattern: /^\s+(?<from>\S+) refuses #(?<request>\d+)(?<label>)$/, outcome: 'refused' },
]
/** Matches a step that concerns one node, such as `n2 crashes`. The step becomes that node's note. */
const SINGLE_NODE_STEP = /^\s*(?<node>\S+?):? (?:learns|reports|crashes|prints|nextIndex|\{)/
const LABEL_LENGTH_MAX = 40

/** Returns one frame for each step, and a last frame for the failure. */
export function runTraceToSlideshowFrames({ failure, steps }: RunTrace): readonly SlideshowFrame[] {
  const clientsByRequest = new Map<string, string>()
  const arrows = steps.map((step) => parseArrow(step, clientsByRequest))
  const names = nodeNamesIn(steps, arrows)
  const notes = new Map<string, string>()
  const down = new Set<string>()
  const frames = steps.map((step, i): SlideshowFrame => {
    const nodeName = SINGLE_NODE_STEP.exec(step)?.groups?.['node']
    if (nodeName !== undefined && names.includes(nodeName)) {
      notes.set(nodeName, step.trim().slice(nodeName.length).replace(/^:? /, ''))
      if (step.startsWith(`${nodeName} crashes`)) down.add(nodeName)
    }
    const arrow = arrows[i]
    return {
      caption: `${i + 1}. ${step.trim()}`,
      cites: null,
      nodes: names.map((name) => createTraceNode(name, down.has(name), notes.get(name))),
      arrows: arrow === null || arrow === undefined ? [] : [arrow],
      links: [],
      tone: 'plain',
      operations: [],
    }
  })
  const nodes = frames.at(-1)?.nodes ?? []
  return [
    ...frames,
    { caption: failure, cites: null, nodes, arrows: [], links: [], tone: 'bad', operations: [] },
  ]
}

/**
 * Returns the message of a step, or null. An answer names only its request, so the sender of each request is
 * recorded in `clientsByRequest`.
 */
function parseArrow(step: string, clientsByRequest: Map<string, string>): SlideshowMessageArrow | null {
  for (const { pattern, outcome } of MESSAGE_STEP_PATTERNS) {
    const groups = pattern.exec(step)?.groups
    if (groups === undefined) continue
    const { from = '', label = '', request } = groups
    const to = groups['to'] ?? clientsByRequest.get(request ?? '') ?? ''
    if (from === '' || to === '') return null
    const isAnswer = request !== undefined
    // The first message that mentions a request, as in `(#3)`, comes from its client.
    const mentionedRequest = /\(#(\d+)\)/.exec(label)?.[1]
    if (mentionedRequest !== undefined && !isAnswer && !clientsByRequest.has(mentionedRequest))
      clientsByRequest.set(mentionedRequest, from)
    const text = isAnswer ? `#${request}${label}` : label
    const summary = summarizeJson(text)
    const truncated = summary.length > LABEL_LENGTH_MAX ? `${summary.slice(0, LABEL_LENGTH_MAX)}…` : summary
    const deliveredSign = isAnswer ? '✓' : '≡'
    const sign = outcome === 'refused' ? '✕' : deliveredSign
    return {
      from,
      to,
      label: truncated,
      fields: [text],
      outcome,
      tone: isAnswer ? 'ack' : 'other',
      sign,
    }
  }
  return null
}

/**
 * Shortens a JSON message from a student's replica for display. The result has the message's kind, if it has
 * one, and then its other fields.
 */
function summarizeJson(text: string): string {
  if (!text.startsWith('{')) return text
  try {
    return fieldsToWords(Object.entries(JSON.parse(text))).join(' ')
  } catch {
    return text
  }
}

/** The fields in which a student's message may name its kind. */
const KIND_FIELDS: ReadonlySet<string> = new Set(['type', 'kind'])

/** Returns a word for each field, with the message's kind first. Nested objects are flattened. */
const fieldsToWords = (fields: readonly (readonly [string, unknown])[]): string[] =>
  [...fields]
    .sort(([a], [b]) => Number(KIND_FIELDS.has(b)) - Number(KIND_FIELDS.has(a)))
    .flatMap(([name, value]) => {
      if (KIND_FIELDS.has(name)) return [String(value)]
      if (typeof value !== 'object' || value === null) return [`${name} ${value}`]
      return fieldsToWords(Object.entries(value))
    })

/** Returns the names of all nodes from left to right: sorted by `isOnRightSide`, and then by name. */
function nodeNamesIn(
  steps: readonly string[],
  arrows: readonly (SlideshowMessageArrow | null)[],
): readonly string[] {
  const names = new Set<string>()
  for (const arrow of arrows) if (arrow !== null) for (const name of [arrow.from, arrow.to]) names.add(name)
  for (const step of steps) {
    const nodeName = /^(?<node>n\d+) /.exec(step)?.groups?.['node']
    if (nodeName !== undefined) names.add(nodeName)
  }
  return [...names].sort((a, b) => Number(isOnRightSide(a)) - Number(isOnRightSide(b)) || (a < b ? -1 : 1))
}

const isReplica = (name: string) => /^n\d+$/.test(name)
/** The clients are drawn to the left of the replicas, and a Raft leader to the left of its follower. */
const isOnRightSide = (name: string) => isReplica(name) || name === 'follower'

function createTraceNode(id: string, isDown: boolean, note: string | undefined): SlideshowNode {
  const chainRole = isReplica(id) ? 'replica' : 'client'
  const role = id === 'leader' || id === 'follower' ? id : chainRole
  return createSlideshowNode(id, role, {
    notes: note === undefined ? [] : [note],
    state: isDown ? 'down' : 'up',
  })
}
