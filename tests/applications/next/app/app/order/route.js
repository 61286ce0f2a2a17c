import { setTimeout } from 'node:timers/promises';

export async function POST() {
  await setTimeout(5000);
  return new Response('ordered');
}
