/**
 * Tests `catenary lab --export`, which writes the guide as a static site. Each stop (a moment at which a
 * scenario pauses) becomes a picture with a caption.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { ChapterScenario } from '../../../../../workbench/learn/page/chapters/chapter.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { parseGuideUrlFragment } from '../../../../../workbench/learn/page/chapters/position.ts'
import { renderGuideMarkdownForSite } from '../../../../../workbench/learn/page/guide-text.ts'
import { exportSite } from '../../../../../workbench/learn/page/serve/export-site.ts'

const DIST = join(import.meta.dirname, '../../../../../dist')
const pageDirectory = join(DIST, 'page')

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-site-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

/** Returns the distinct permissions of a folder and of everything in it, as octal numbers. */
function modesIn(folder: string): string[] {
  const names = ['.', ...readdirSync(folder, { recursive: true, encoding: 'utf8' })]
  return [...new Set(names.map((name) => (statSync(join(folder, name)).mode & 0o777).toString(8)))].sort()
}

/** Returns how many pictures the export must have for a scenario. */
function stopCountOf(scenario: ChapterScenario): number {
  // A history is shown once without its verdict, and once with it.
  if (scenario.kind === 'history') return 2
  if (scenario.kind === 'map') return 1
  return scenario.kind === 'slideshow' ? scenario.frames().length : scenario.stops.length
}

/** Matches a link within the site, and captures its file and its fragment. */
const LOCAL_LINK = /(?:href|src)="(?!https?:|data:)([^"#]*)#?([^"]*)"/g

describe('the exported site', () => {
  let site: string
  // To save time, the runs on the board are exported for only one chapter.
  const chapters = CHAPTERS.map((chapter) => ({
    ...chapter,
    scenarios: chapter.scenarios.filter(({ kind }) => kind !== 'board' || chapter.number === 7),
  }))
  const read = (name: string) => readFileSync(join(site, 'guide', name), 'utf8')

  beforeAll(async () => {
    site = mkdtempSync(join(tmpdir(), 'catenary-site-'))
    await exportSite(site, { pageDirectory, chapters })
  })
  afterAll(() => rmSync(site, { recursive: true }))

  test('has a picture for each stop', () => {
    for (const { id, number, scenarios } of chapters) {
      const html = read(`${id}.html`)
      expect(html).toContain(`<h1>${number} `)
      const pictures =
        html.match(/<figure><(svg class="drawing|div class="history|div class="lanes|div class="map)/g) ?? []
      expect(pictures.length, id).toBe(scenarios.reduce((sum, each) => sum + stopCountOf(each), 0))
      expect(html).not.toMatch(/NaN|undefined|Infinity/)
    }
  })

  test('has no scripts and no broken links', () => {
    for (const name of readdirSync(join(site, 'guide'))) {
      expect(read(name)).not.toContain('<script')
      for (const [, file = '', fragment] of read(name).matchAll(LOCAL_LINK)) {
        expect(existsSync(join(site, 'guide', file)), `${name}: ${file}`).toBe(true)
        if (fragment) expect(parseGuideUrlFragment(fragment).type, `${name}: #${fragment}`).toBe('valid')
      }
    }
  })

  test('highlights the server or message that a caption is about', () => {
    const oldClean = read('07-old-clean-value.html')
    // The value that the caption calls committed is dirty at an earlier server, and clean at the
    // highlighted n3.
    expect(oldClean).toMatch(
      /n3 has committed (\w).*"value is-dirty".*?<text>\1<.*highlighted[^>]*data-node="n3".*"value is-clean".*?<text>\1</,
    )
    // The caption also speaks of the ack that is on its way. The class `letter` marks a message.
    expect(oldClean).toMatch(/"letter is-ack highlighted".*?<title>ack 6, n2 to n1/)
  })

  test('shows a violation, but not yet in the first picture', () => {
    const oldClean = read('07-old-clean-value.html')
    expect(/<figure>.*/.exec(oldClean)?.[0]).not.toContain('Not linearizable')
    expect(oldClean).toContain('✕ Not linearizable')
  })

  test('shows the scenarios of crashes, Raft, histories and races', () => {
    expect(read('01-one-server.html')).toContain('<li>The power fails.')
    expect(read('12-raft.html')).toMatch(/<figure>.*"timer".*"entry committed is-term-1"/)
    expect(read('14-linearizability.html')).toMatch(/"span is-bad".*✕ Not linearizable/)
    expect(read('15-chain-or-quorum.html')).toMatch(
      /<b>CRAQ<\/b><svg class="drawing is-race".*?read: <b>\d+ ms/,
    )
  })

  test('is linked from the front page', () => {
    expect(read('../index.html').includes('<a href="guide/index.html">')).toBe(true)
  })

  test('styles its drawings, and has a dark theme', () => {
    expect(read('site.css')).toMatch(/prefers-color-scheme: dark.*\.drawing .box/s)
  })
})

test('an image that a text refers to is part of the exported text', () => {
  const bytes = readFileSync(join(DIST, '../docs/learning/screenshots/race.png'), 'base64')
  const html = renderGuideMarkdownForSite('![a race](../screenshots/race.png)')
  expect(html.includes(`<img src="data:image/png;base64,${bytes}" alt="a race">`)).toBe(true)
})

test('the files and folders follow the umask, even when they replace an earlier export', async () => {
  const site = newFolder()
  await exportSite(site, { pageDirectory, chapters: [], umask: 0o077 })
  expect(modesIn(site)).toEqual(['600', '700'])
  await exportSite(site, { pageDirectory, chapters: [], umask: 0o022 })
  expect(modesIn(site)).toEqual(['644', '755'])
})

test('an export into a private folder that has other files leaves that folder private', async () => {
  const home = newFolder()
  writeFileSync(join(home, 'diary'), '')
  chmodSync(home, 0o700)
  await exportSite(home, { pageDirectory, chapters: [], umask: 0o022 })
  expect(statSync(home).mode & 0o777).toBe(0o700)
})

test('the command uses the umask of the shell, and not the private one of other commands', async () => {
  const parent = join(newFolder(), 'www')
  const site = join(parent, 'site')
  const script = 'umask 027; exec "$0" "$1" lab --export "$2"'
  const command = spawn('sh', ['-c', script, process.execPath, join(DIST, 'cli/main.js'), site])
  const ended = once(command, 'exit')
  try {
    // To save time, the command is ended after its first files.
    await expect.poll(() => existsSync(join(site, 'index.html'))).toBe(true)
  } finally {
    command.kill('SIGKILL')
    await ended
  }
  expect(modesIn(parent), 'the modes of files and of folders under umask 027').toEqual(['640', '750'])
})
