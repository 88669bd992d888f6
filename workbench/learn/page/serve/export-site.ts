/** Writes the page and the guide as files that any web server can host, under any path. */
import { chmod, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { renderMap } from '../../../compare/report/map.ts'
import { escapeHtml } from '../../../sim/checker/explain/text.ts'
import type { Chapter, ChapterScenario } from '../chapters/chapter.ts'
import { CHAPTERS } from '../chapters/chapters.ts'
import { formatGuideUrlFragment } from '../chapters/position.ts'
import { DEFAULT_MAP_CHOICE } from '../map/choice.ts'
import { builtPageDirectory } from './page-files.ts'
import { renderGuidedRunPictures, renderRacePictures, renderSlideshowPictures } from './pictures/figures.ts'
import { renderOperationHistoryPictures } from './pictures/history.ts'
import { htmlSpan, type RenderedStop } from './pictures/parts.ts'

/**
 * The files of docs/learning/guide as HTML, by their names on the site. workbench/learn/page/guide-text.ts
 * builds them.
 */
type GuideTexts = Readonly<Record<string, { readonly title: string; readonly html: string }>>
/** The files of workbench/learn/page/race/stills, by the ids of their races. */
type Stills = Readonly<Record<string, string>>

/** The explanation of each mark, by its CSS classes. A chapter lists only the marks in its own pictures. */
const LEGEND: Readonly<Record<string, string>> = {
  'value is-clean': `${htmlSpan('word is-clean', 'A')} is a clean value.`,
  'value is-dirty': `${htmlSpan('word is-dirty', 'B')} is a dirty value, which is not known here to be committed.`,
  'letter is-write': `A circle is a message: a ${htmlSpan('word is-write', 'write')}, a ${htmlSpan('word is-read', 'read')}, an ${htmlSpan('word is-ack', 'acknowledgement')} or a ${htmlSpan('word is-query', 'question')}.`,
  timer:
    'The ring around a server is its election timer. An entry of a log shows its term, and is dashed until the server knows that it is committed.',
  point: 'A dot marks a moment at which the operation may have taken effect.',
  'drawing is-race': 'The bar of a replica shows how busy it was in the last second. The times are medians.',
}

/**
 * Writes the site. Existing files with the same names are replaced, and other files are kept.
 *
 * @param options.pageDirectory - the folder of the built page.
 * @param options.chapters - the chapters whose scenarios are drawn. The others get only their text.
 * @param options.umask - the permission bits to clear. Unlike a process's umask, it also applies to existing
 * files and folders.
 * @returns the number of files written.
 */
export async function exportSite(
  directory: string,
  { pageDirectory = builtPageDirectory(), chapters = CHAPTERS, umask = 0o022 } = {},
): Promise<number> {
  const readBuiltFile = (name: string) => readFile(join(pageDirectory, name), 'utf8')
  const write = async (name: string, text: string) => {
    await writeFile(join(directory, name), text)
    await setMode(join(directory, name), 0o666 & ~umask)
  }
  const texts: GuideTexts = JSON.parse(await readBuiltFile('guide.json'))
  const stills: Stills = JSON.parse(await readBuiltFile('stills.json'))
  await mkdir(join(directory, 'guide'), { recursive: true })
  await setMode(join(directory, 'guide'), 0o777 & ~umask)
  // A folder with other files, such as a home directory, may be private on purpose. It keeps its permissions.
  const holdsOnlyTheSite = (await readdir(directory)).every(
    (name) => name === 'guide' || name === 'index.html',
  )
  if (holdsOnlyTheSite) await setMode(directory, 0o777 & ~umask)
  await write('guide/site.css', await readBuiltFile('site.css'))
  // This sentence continues the page's note that it needs scripts.
  const noscriptEnd = ' <a href="guide/index.html">The guide</a> can be read without scripts.</noscript>'
  await write('index.html', (await readBuiltFile('index.html')).replace('</noscript>', noscriptEnd))
  for (const [name, { title, html }] of Object.entries(texts)) {
    const chapter = chapters.find(({ id }) => id === name)
    const scenariosHtml = chapter === undefined ? '' : await renderScenarios(chapter, stills)
    // The scenarios go before the exercises, or at the end of a text that has none.
    const body = html.replace(/<h2>Exercises|$/, (heading) => scenariosHtml + heading)
    await write(`guide/${name}.html`, renderPage({ title, body }, chapter))
  }
  return Object.keys(texts).length + 2 // the texts, index.html and site.css
}

/** Sets the permissions of a file or folder, if this account owns it. Bits such as setgid are kept. */
async function setMode(path: string, permissions: number): Promise<void> {
  const { mode, uid } = await stat(path)
  if (uid === process.getuid?.()) await chmod(path, (mode & 0o7000) | permissions)
}

/** Returns one HTML file of the guide. A chapter also gets links to the previous and the next chapter. */
function renderPage(
  { title, body }: { readonly title: string; readonly body: string },
  chapter?: Chapter,
): string {
  const linkToChapter = (offset: number, text: string) => {
    const to = chapter && CHAPTERS.find(({ number }) => number === chapter.number + offset)
    return to === undefined ? '' : `<a href="${to.id}.html">${text}</a>`
  }
  const nav = `<nav>${linkToChapter(-1, '‹ Previous')} <a href="index.html">All chapters</a>
<a href="../index.html#${chapter?.number ?? ''}">Run it in your browser</a> ${linkToChapter(1, 'Next ›')}</nav>`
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

/** Returns the HTML of a chapter's scenarios: a legend, and a sentence and a picture for each stop. */
async function renderScenarios(chapter: Chapter, stills: Stills): Promise<string> {
  let html = ''
  for (const scenario of chapter.scenarios) {
    const stops = (await renderStops(scenario, chapter, stills)).map(
      ({ sentence, picture }) => `<li>${escapeHtml(sentence)}<figure>${picture}</figure></li>\n`,
    )
    const fragment = formatGuideUrlFragment({ chapter, slide: scenario, stop: 0 })
    const link = `<a href="../index.html#${fragment}">Run it.</a>`
    html += `<details class="run" id="${scenario.id}" open><summary>${escapeHtml(scenario.title)}</summary>
<ol>${stops.join('')}</ol><p>${escapeHtml(scenario.outcome)} ${link}</p></details>\n`
  }
  const legend = Object.entries(LEGEND).flatMap(([mark, text]) => (html.includes(`"${mark}"`) ? text : []))
  return `<h2>The runs</h2>\n<p class="legend">${legend.join(' ')}</p>\n${html}`
}

async function renderStops(
  scenario: ChapterScenario,
  { number }: Chapter,
  stills: Stills,
): Promise<readonly RenderedStop[]> {
  if (scenario.kind === 'slideshow') return renderSlideshowPictures(scenario.frames())
  if (scenario.kind === 'race') return renderRacePictures(scenario, stills[scenario.id] ?? '')
  if (scenario.kind === 'history') return renderOperationHistoryPictures(scenario.bars)
  if (scenario.kind === 'map') return [renderMapStop()]
  return renderGuidedRunPictures(scenario, number)
}

function renderMapStop(): RenderedStop {
  const map = renderMap({ ...DEFAULT_MAP_CHOICE, columns: 32, rows: 32 })
  return {
    sentence: 'Three regions have a replica and a client each.',
    picture: `<div class="map">${map}</div>`,
  }
}
