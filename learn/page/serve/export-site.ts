/** Writes the page and the guide as files that any web server can host, under any path. */
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { escapeHtml } from '../../../sim/checker/explain/text.ts'
import { recordRun } from '../board/told-run.ts'
import type { BoardView } from '../board/view.ts'
import type { Chapter, Scenario } from '../chapters/chapter.ts'
import { CHAPTERS } from '../chapters/chapters.ts'
import { addressOf } from '../chapters/position.ts'
import type { StageFrame } from '../stage/frame.ts'
import { builtPage } from './page-files.ts'

/** The files of docs/guide as HTML, by their names on the site. learn/page/guide-text.ts builds them. */
type Texts = Readonly<Record<string, { readonly title: string; readonly html: string }>>

/**
 * Writes the site. Existing files with the same names are replaced, and other files are kept. @returns the
 * number of files written.
 */
export async function exportSite(
  directory: string,
  { pageDirectory = builtPage(), chapters = CHAPTERS } = {},
): Promise<number> {
  const texts: Texts = JSON.parse(await readFile(join(pageDirectory, 'guide.json'), 'utf8'))
  await mkdir(join(directory, 'guide'), { recursive: true })
  await copyFile(join(pageDirectory, 'site.css'), join(directory, 'guide', 'site.css'))
  const app = await readFile(join(pageDirectory, 'index.html'), 'utf8')
  const hint = ' <a href="guide/index.html">The guide</a> can be read without them.</noscript>'
  await writeFile(join(directory, 'index.html'), app.replace('</noscript>', hint))
  for (const [name, { title, html }] of Object.entries(texts)) {
    const chapter = chapters.find(({ id }) => id === name)
    const runs = chapter === undefined ? '' : await runsOf(chapter)
    const body = html.replace('<h2>Exercises', (heading) => runs + heading)
    await writeFile(join(directory, 'guide', `${name}.html`), pageOf({ title, body }, chapter))
  }
  return Object.keys(texts).length + 2
}

function pageOf(
  { title, body }: { readonly title: string; readonly body: string },
  chapter?: Chapter,
): string {
  const linkTo = (by: number, text: string) => {
    const to = chapter && CHAPTERS.find(({ number }) => number === chapter.number + by)
    return to === undefined ? '' : `<a href="${to.id}.html">${text}</a>`
  }
  const nav = `<nav>${linkTo(-1, '‹ Previous')} <a href="index.html">All chapters</a>
<a href="../index.html#${chapter?.number ?? ''}">Run it in your browser</a> ${linkTo(1, 'Next ›')}</nav>`
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escapeHtml(title)} · Catenary</title>
<link rel="stylesheet" href="site.css">
${nav}
<main>${body}</main>
${nav}
</html>
`
}

async function runsOf(chapter: Chapter): Promise<string> {
  let html = '<h2>The runs</h2>\n'
  for (const slide of chapter.scenarios) {
    const stops = (await stopsOf(slide)).map((stop) => `<li>${stop}</li>\n`).join('')
    const link = `<a href="../index.html#${addressOf({ chapter, slide, stop: 0 })}">Run it.</a>`
    html += `<details id="${slide.id}"><summary>${escapeHtml(slide.title)}</summary>
<ol>${stops}</ol><p>${escapeHtml(slide.outcome)} ${link}</p></details>\n`
  }
  return html
}

/**
 * Renders each step of a scenario as HTML: its sentence for the reader, and the state of the machines at that
 * moment.
 */
async function stopsOf(scenario: Scenario): Promise<readonly string[]> {
  if (scenario.kind === 'stage')
    return scenario.frames().map((frame) => escapeHtml(frame.caption) + boxes(stageLines(frame), []))
  if (scenario.kind === 'race') return scenario.stops.map(({ text }) => escapeHtml(text))
  if (scenario.kind === 'history')
    return scenario.bars.map(
      ({ client, kind, value, from, to }) => `${client} ${kind}s ${value}, from time ${from} to time ${to}.`,
    )
  const { board, stops } = await recordRun(scenario)
  return stops.map(({ say, look, atMs }) => {
    board.seek(atMs)
    return escapeHtml(say) + boxes(serverLines(board.view), look)
  })
}

const stageLines = ({ nodes }: StageFrame): string[][] =>
  nodes.map(({ id, role, state, slots, notes }) => [
    id,
    state === 'up' ? role : state,
    slots.map(({ text }) => text).join(' '),
    ...notes,
  ])

const serverLines = ({ servers }: BoardView): string[][] =>
  servers.map(({ name, state, replicas }) => [
    name,
    state === 'up' ? '' : state,
    ...replicas.flatMap(({ role, epoch, keys }) => [
      `${role}, epoch ${epoch}`,
      ...keys.flatMap(({ key, versions }) =>
        versions.map(({ value, state }) => `${key} = ${value ?? '∅'} (${state})`),
      ),
    ]),
  ])

/** @param machines - for each machine, its name followed by its lines of text. */
function boxes(machines: readonly (readonly string[])[], look: readonly string[]): string {
  const drawn = machines.map(([name = '', ...lines]) => {
    const text = lines
      .filter((line) => line !== '')
      .map(escapeHtml)
      .join('<br>')
    return `<div${look.includes(name) ? ' class="looked-at"' : ''}><b>${escapeHtml(name)}</b> ${text}</div>`
  })
  return `<div class="boxes">${drawn.join('')}</div>`
}
