// Prints docs/internals/manager.md, with the grades, the aims and the steps from the built code.
// Usage: npm run docs

const load = (path) => import(`../dist/coordinator/manager/${path}.js`)
const { GRADES } = await load('assess/grades')
const { MEMBER_AIMS, ORDER_AIMS } = await load('choose/cost')
const { STEPS } = await load('step/steps')
const { DEFAULT_PLANNER_LIMITS } = await load('limits')

const seconds = (limit) => `${DEFAULT_PLANNER_LIMITS[limit] / 1000} s`
const link = (path) => `[${path}](../../coordinator/manager/${path})`
const table = (headings, rows) =>
  [headings, headings.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
const numbered = (aims) => aims.map(({ name, aim }, i) => `${i + 1}. *${name}*: ${aim}`).join('\n')

console.log(`# The manager: assess, choose, step

\`npm run docs\` generates this page from the code.

The manager decides who forms each chain. Its planner is a pure function from a view of the znodes to the next configurations. Each chain
passes three stages. [Health](health.md) has the measurements and their times, and [failover](failover.md) says why each step is safe.

## 1. Assess

The reports give each server a grade (${link('assess/grades.ts')}), and say whether it is retiring, and whether it may be the head. They also say
which servers and links are slow, and which links are cut. A new kind of fault needs only ${link('assess/conditions.ts')}.

${table(
  ['Grade, from best to worst', 'Meaning'],
  Object.entries(GRADES).map(([grade, meaning]) => [`\`${grade}\``, meaning]),
)}

A server with one of the first two grades is *fit*: the chain commits with it. The manager acts on some conditions only after a
*hearing*, in which further reports can arrive. Two members are in a *dispute* if they accuse each other with equal evidence.

The assessment also estimates how many bytes each server *lacks* (${link('assess/copies.ts')}), from the sizes and log positions that the servers register.

| The server has | It lacks |
| --- | --- |
| a whole copy | the entries that it has missed |
| a partial copy | the rest, and a quarter of what it has, because those rows may not have been compared yet |
| no copy, or a damaged one | everything |

The estimate knows neither the sizes of overwrites, nor how far the members' logs reach back. A wrong estimate costs only time.

## 2. Choose

The best chain is the one that misses the least of these aims (${link('choose/cost.ts')}). An aim counts for more than all later ones together.

${numbered(MEMBER_AIMS)}

So a drain waits, and says why, rather than make the chain slow or short. A spare is considered only if it reaches all members.
On a tie, the chain that needs fewer copies wins, so nothing changes without a gain.
Among spares that the aims rank equal, the one that lacks the least joins first.
A server that [the writes outrun](failover.md#a-joiner-that-lags) comes last, and gives way to any spare that helps.
Zones and the load of the servers decide further ties. They move a member only while [balancing](shards.md) is enabled.

A spare *displaces* the joiner if it lacks over a tenth less, and helps the chain as much or belongs to the best chain. So a member that
has restarted does not wait for a long copy. The displaced joiner keeps its partial copy, and [goes on with it](damage.md#interruptions) if the chain still needs it.

A server that keeps crashing must not starve that joiner. So a server that has displaced a joiner, and has joined once more since, is *held back*:
it must run for ${seconds('holdBackMs')} before it goes ahead of others again. The time doubles with each further join, up to ${seconds('holdBackMaxMs')}. The count is forgotten after
${seconds('holdBackForgottenMs')} without a join, or when the manager changes. A server that is held back still joins at once if no other one helps.

The order of the members has these aims:

${numbered(ORDER_AIMS)}

## 3. Step

The first row that applies decides the next configuration (${link('step/steps.ts')}). If none does, \`catenary status\` says what the chain lacks.
It names the aim for which a server is joining, a spare is passed over, or a slow or full member stays.

${table(
  ['If', 'Then'],
  STEPS.map(({ when, effect }) => [when, effect]),
)}

## An example

The chain is n1, n2, n3, without a spare. n2 gets slow. The chain n1, n3 is better, and both serve, so n2 leaves at once. Then the disk of n3
fills. Now n1, n2 is the best chain, because taking writes counts for more than a probation and speed. n3 is still needed as the second
member, so n2 joins first, and then n3 leaves. In the other order, the same faults lead to the same chain.

[A test](../../test/coordinator/manager/lasting-faults.full.test.ts) tries up to three lasting faults in every order, and compares each result with
an independent search. It also lets servers with different copies return in every order, and checks who joins.`)
