/** Writes a comparison as one HTML page that needs nothing else: styles, drawings and data are inside. */

import { latencyText } from '../../runtime/number-text.ts'
import { escapeHtml, scriptJson } from '../../sim/checker/explain/text.ts'
import { fillPage } from '../../sim/verdict-page/fill-page.ts'
import { type Finding, findings } from '../findings.ts'
import type { Results } from '../results.ts'
import { clientShareOf } from '../summary.ts'
import { drawingStyle, lookOf } from './palette.ts'
import { PREDICTIONS } from './predicted.ts'
import { htmlTable, type Section } from './section.ts'
import { MEASURED_SECTIONS } from './sections.ts'

/**
 * Draws a comparison: what it found in words, then every experiment that it holds, then the conditions.
 *
 * The page loads nothing from anywhere, follows the reader's choice of light or dark, prints, and is whole
 * without scripts.
 *
 * @returns the text of an HTML file, in UTF-8 if it is written so.
 *
 * @example
 * writeFileSync('report.html', renderReport(readResults('results.json')))
 */
export function renderReport(results: Results): string {
  const sections = SECTIONS.flatMap(({ id, title, lead, body }) => {
    const html = body(results)
    if (html === '') return []
    const said = `<p class="lead">${escapeHtml(typeof lead === 'string' ? lead : lead(results))}</p>`
    const heading = `<h2 id="${id}-title">${escapeHtml(title)}</h2>`
    return [
      {
        id,
        title,
        html: `<section id="${id}" aria-labelledby="${id}-title">${heading}${said}${html}</section>`,
      },
    ]
  })
  const contents = sections.map(({ id, title }) => `<li><a href="#${id}">${escapeHtml(title)}</a></li>`)
  const [commit, command] = [results.commit, results.command].map(escapeHtml)
  return fillPage('report-page', {
    style: `<style>${drawingStyle()}</style>`,
    header: header(results),
    contents: contents.join(''),
    sections: sections.map(({ html }) => html).join('\n'),
    footer: `Made by <code>catenary compare</code>, commit ${commit}. Again: <code>${command}</code>`,
    data: scriptJson(inlineData(results)),
  })
}

/**
 * The data from which the page can be drawn again: distributions only where they are drawn, and no digit that
 * no measurement knows.
 */
function inlineData(results: Results): unknown {
  const points = results.points.map((point) => {
    if (point.experiment === 'headline') return point
    return {
      ...point,
      runs: point.runs.map((run) => ({
        ...run,
        load: { ...run.load, byType: {}, all: { ...run.load.all, cdf: [] } },
      })),
    }
  })
  const rounded = (_: string, value: unknown) =>
    typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(5)) : value
  return JSON.parse(JSON.stringify({ ...results, points, finished: [] }, rounded))
}

function header(results: Results): string {
  const { machine, began, ended, rounds } = results
  const day = began.slice(0, 10)
  const peers = results.systems.filter(({ kind }) => kind === 'peer').map(({ title }) => title)
  const against = [...new Set(peers)]
  const who = against.length === 0 ? 'Catenary alone' : `Catenary beside ${listText(against)}`
  const interrupted =
    ended === null
      ? '<p class="notice"><b>Interrupted.</b> This is what had been measured by then; not every point has all of its rounds.</p>'
      : ''
  return `<header class="top">
<div class="row"><div><p class="over">Catenary, compared · ${escapeHtml(day)}</p><h1>Chain or quorum, measured</h1></div>
<div class="buttons"><button type="button" id="theme" aria-label="Light or dark" hidden>◐ <span>Theme</span></button><button type="button" id="save" aria-label="Save the data" hidden>↓ <span>Data</span></button></div></div>
<p class="sub">${escapeHtml(who)}, one after the other on the same machine: ${machine.cores} × ${escapeHtml(machine.cpu)}, ${machine.memoryGiB} GiB, ${rounds === 1 ? 'one round' : `up to ${rounds} rounds`}. One disk sync takes ${latencyText(machine.fdatasyncUs)} here.</p>
${interrupted}
</header>`
}

const SIGNS: Record<Finding['sign'], string> = { ours: '▲', theirs: '▼', note: '·' }
const SIGN_WORDS: Record<Finding['sign'], string> = {
  ours: 'Catenary ahead',
  theirs: 'a peer ahead',
  note: 'note',
}

function findingList(results: Results): string {
  const items = findings(results).map(
    ({ sign, text }) =>
      `<li class="${sign}"><i role="img" aria-label="${SIGN_WORDS[sign]}">${SIGNS[sign]}</i><span>${escapeHtml(text)}</span></li>`,
  )
  if (items.length === 0) return '<div class="card">Nothing was measured that could be compared.</div>'
  return `<p class="key"><span><b class="good">▲</b>Catenary ahead</span><span><b class="bad">▼</b>a peer ahead</span><span><b>·</b>neither</span></p><ul class="card findings">${items.join('')}</ul>`
}

const SECTIONS: readonly Section[] = [
  {
    id: 'findings',
    title: 'What was found',
    lead: 'These sentences are computed from the numbers below.',
    body: findingList,
  },
  ...MEASURED_SECTIONS,
  PREDICTIONS,
  {
    id: 'conditions',
    title: 'Conditions',
    lead: 'Everything ran on one machine: servers and load generator share its processors, and no network lies between replicas. Systems ran one at a time, in turn, round after round.',
    body: (results) =>
      `${problemCard(results)}<div class="card"><dl class="facts">${factList(results)}</dl></div><div class="card"><h3>The load generator</h3><p class="remark">One process of its own, without a promise or an allocation for an operation where that can be helped. Where it uses nearly a whole core, the store may be faster than shown.</p>${clientTable(results)}</div><div class="card">${systemList(results)}</div>`,
  },
]

function problemCard({ problems }: Results): string {
  const items = problems.map(
    ({ system, what }) => `<li><b>${escapeHtml(system)}</b>: ${escapeHtml(what)}</li>`,
  )
  if (items.length === 0) return ''
  return `<div class="card"><h3>Not measured, and why</h3><ul class="problems">${items.join('')}</ul></div>`
}

function factList({ machine, began, ended, command, commit }: Results): string {
  const { fileSystem, fdatasyncUs } = machine
  const facts = {
    Processor: `${machine.cores} × ${machine.cpu}`,
    Memory: `${machine.memoryGiB} GiB`,
    Kernel: machine.kernel,
    'Node.js': machine.node,
    'File system': `${fileSystem}; one fdatasync of 4 KiB takes ${latencyText(fdatasyncUs)} (median)`,
    Began: began,
    Ended: ended ?? 'interrupted',
    Command: command,
    Commit: commit,
  }
  return Object.entries(facts)
    .map(([name, value]) => `<dt>${name}</dt><dd>${escapeHtml(value)}</dd>`)
    .join('')
}

function clientTable(results: Results): string {
  const rows = results.systems.map(({ id, title, client }) => {
    const shares = results.points
      .filter(({ system, loop }) => system === id && loop.type === 'closed' && loop.outstanding > 1)
      .flatMap((point) => clientShareOf(point)?.median ?? [])
    return [title, shares.length === 0 ? '' : `${Math.round(Math.max(...shares) * 100)} %`, client]
  })
  return htmlTable(['', 'busiest point, of one core', 'how it is driven'], rows)
}

const systemList = ({ systems }: Results): string =>
  systems
    .map(({ id, title, version, replicas, durability, flags }) => {
      const size = replicas === 1 ? 'one process' : `${replicas} replicas`
      const small = `<small>${escapeHtml(version)} · ${size} · <code>${escapeHtml(id)}</code></small>`
      const list = flags.length === 0 ? '' : `<pre tabindex="0">${escapeHtml(flags.join('\n'))}</pre>`
      return `<div class="system ${lookOf(id).className}"><h3><span class="dot" aria-hidden="true"></span>${escapeHtml(title)} ${small}</h3><p>${escapeHtml(durability)}</p>${list}</div>`
    })
    .join('')

function listText(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`
}
