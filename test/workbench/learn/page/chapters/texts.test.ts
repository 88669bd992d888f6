/** Checks the chapters of the teaching page, and their texts in docs/learning/guide. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'

const GUIDE = join(import.meta.dirname, '../../../../../docs/learning/guide')
const textOf = (file: string) => readFileSync(join(GUIDE, file), 'utf8')

test('there are sixteen chapters, and the id of each begins with its number', () => {
  expect(CHAPTERS.map(({ number }) => number)).toEqual(Array.from({ length: 16 }, (_, i) => i + 1))
  for (const { id, number } of CHAPTERS) {
    expect(id.startsWith(String(number).padStart(2, '0'))).toBe(true)
  }
  expect(new Set(CHAPTERS.map(({ id }) => id)).size).toBe(16)
})

test('the position of a choice does not reveal the right answer', () => {
  const questions = CHAPTERS.map(({ question }) => question)
  // Each position should be right in about a third of the sixteen questions.
  for (const position of [0, 1, 2]) {
    const count = questions.filter(({ answer }) => answer === position).length
    expect(count, `position ${position}`).toBeGreaterThanOrEqual(4)
    expect(count, `position ${position}`).toBeLessThanOrEqual(6)
  }
})

test('the right choice is not usually the longest or the shortest', () => {
  const lengths = CHAPTERS.map(({ question: { choices, answer } }) => ({
    right: choices[answer]?.length ?? 0,
    others: choices.filter((_, index) => index !== answer).map(({ length }) => length),
  }))
  const longest = lengths.filter(({ right, others }) => right > Math.max(...others))
  const shortest = lengths.filter(({ right, others }) => right < Math.min(...others))
  // By chance, each would be so in about a third of the sixteen questions.
  expect(longest.length).toBeLessThanOrEqual(6)
  expect(shortest.length).toBeLessThanOrEqual(6)
})

describe.each(CHAPTERS)('$id', (chapter) => {
  const text = textOf(`${chapter.id}.md`)

  test('the text has its title, asks for a prediction, and names its scenarios', () => {
    expect(text.split('\n')[0]).toBe(`# ${chapter.number} ${chapter.title}`)
    expect(text).toMatch(/\*\*Predict\.\*\*|## Predict/)
    for (const { title } of chapter.scenarios) expect(text, title).toContain(`**${title}**`)
  })

  test('the exercises have at least two solutions, each folded away', () => {
    const [, exercises = ''] = text.split('## Exercises')
    const solutionCount = exercises.split('<details><summary>Solution</summary>').length - 1
    expect(solutionCount).toBeGreaterThanOrEqual(2)
    expect(exercises.split('\n</details>\n').length - 1, 'closing tags').toBe(solutionCount)
    expect(text, 'no details tag is indented').not.toMatch(/^[ \t]+<\/?details>/m)
  })

  test('the text has 300 to 800 words, and cites a source unless it is the first chapter', () => {
    const words = text.split(/\s+/).length
    expect(words).toBeGreaterThan(300)
    expect(words).toBeLessThan(800)

    // A citation is a section of a paper, where CR is Chain Replication, or the paper by Herlihy and Wing.
    if (chapter.number > 1) expect(text).toMatch(/(CR|CRAQ|Raft|ZooKeeper) §|Herlihy/)
  })

  test('the question has distinct choices, a right one, and an explanation', () => {
    const { choices, answer, because, text: asked } = chapter.question
    expect(choices.length).toBeGreaterThanOrEqual(2)
    expect(new Set(choices).size).toBe(choices.length)
    expect(choices[answer]).toBeDefined()
    expect(because.length).toBeGreaterThan(20)
    expect(asked.endsWith('?')).toBe(true)
  })

  test('scenarios have unique ids, say what to watch, and list their actions in time order', () => {
    expect(chapter.scenarios.length).toBeGreaterThan(0)
    expect(new Set(chapter.scenarios.map(({ id }) => id)).size).toBe(chapter.scenarios.length)
    for (const scenario of chapter.scenarios) {
      expect(scenario.watch.length).toBeGreaterThan(0)
      if (scenario.kind === 'board') {
        expect(scenario.untilMs).toBeGreaterThan(scenario.fromMs)
        for (const { atMs } of scenario.actions) expect(atMs).toBeLessThan(scenario.untilMs)
        expect(scenario.actions.map(({ atMs }) => atMs)).toEqual(
          scenario.actions.map(({ atMs }) => atMs).sort((a, b) => a - b),
        )
      }
    }
  })
})

test('every relative link of the guide leads to a file that exists', () => {
  for (const file of readdirSync(GUIDE))
    for (const [, target = ''] of textOf(file).matchAll(/\]\(([^)#]+)(?:#[^)]*)?\)/g))
      if (!target.includes('://')) expect(existsSync(join(GUIDE, target)), `${file}: ${target}`).toBe(true)
})

test('the index lists every chapter', () => {
  const index = textOf('README.md')
  for (const { id } of CHAPTERS) expect(index).toContain(`](${id}.md)`)
})

test('the plan for lecturers names only scenarios that exist', () => {
  const titles = CHAPTERS.flatMap(({ scenarios }) => scenarios.map(({ title }) => title))
  const [, fromPlanOn = ''] = textOf('lecturer.md').split('## 80 minutes')
  const [plan = ''] = fromPlanOn.split('## How to ask')
  // The plan sets the title of a scenario in italics.
  const titlesInItalics = [...plan.matchAll(/\*([A-Z][^*]+)\*/g)].map(([, name = '']) => name)
  expect(titlesInItalics.length, 'the plan was found').toBeGreaterThan(8)
  for (const name of titlesInItalics) expect(titles).toContain(name)
})
